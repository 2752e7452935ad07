"""The upserts of one collection run one at a time, and wait for each other within their limits."""

from concurrent.futures import ThreadPoolExecutor

import pytest

import velocity
from support.waiting import DEADLINE
from velocity.py.runtime.locks import shared_lock


def upsert_in_thread(collection, timeout):
    with ThreadPoolExecutor(1) as pool:
        arguments = {"k": 1}, {"$inc": {"n": 1}}
        call = pool.submit(collection.update_where, *arguments, upsert=True, timeout=timeout)
        return call.result(DEADLINE)


def test_upsert_does_not_wait_for_other_collections():
    with velocity.open() as first, velocity.open() as second:
        with first.create_collection("a")._upsert_lock():
            assert upsert_in_thread(first.create_collection("b"), 30) == 1
            assert upsert_in_thread(second.create_collection("a"), 30) == 1


def test_upsert_waits_for_another_handle_until_its_timeout(tmp_path):
    with velocity.open(tmp_path) as first, velocity.open(tmp_path) as second:
        with first.create_collection("a")._upsert_lock():
            for n in range(200):  # the held lock leaves the cache
                shared_lock(n)
            with pytest.raises(velocity.QueryTimeoutError):
                upsert_in_thread(second["a"], 0.05)
            assert len(second["a"]) == 0
        assert upsert_in_thread(second["a"], 30) == 1
