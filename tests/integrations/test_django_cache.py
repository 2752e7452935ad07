"""The cache backend for Django. tests/upstream runs Django's own tests of its basic methods."""

# ruff: noqa: E402

import asyncio
import multiprocessing
import os
from decimal import Decimal

import pytest

pytest.importorskip("django")

from django.core.exceptions import ImproperlyConfigured

from support.django_site import HOUR, set_up, url_of
from support.waiting import DEADLINE, eventually, run_async
from velocity.django import Cache
from velocity.py.integrations.databases import database
from velocity.py.integrations.django.cache import SWEEP_STEP

set_up()


@pytest.fixture
def url(tmp_path):
    with database(url := url_of(tmp_path / "data")):
        yield url


@pytest.fixture
def cache(url):
    return Cache(url, {"TIMEOUT": HOUR})


def expiry(cache, key):
    return cache.entries[cache.make_key(key)].expires


def in_processes(count, work):
    children = [multiprocessing.get_context("fork").Process(target=work) for _ in range(count)]
    for child in children:
        child.start()
    for child in children:
        child.join(DEADLINE)
        child.kill()
    assert [child.exitcode for child in children] == [0] * count


def test_values_keep_their_types(cache):
    values = dict(enumerate([0, True, 1.0, 2**62, -(2**80), b"", None, Decimal(1), {1: {2}}]))
    assert cache.set_many(values) == []
    assert repr(cache.get_many([*values, "missing"])) == repr(values)
    cache.delete_many([0, 1, "missing"])
    assert (cache.get(0, "gone"), cache.get(6, "gone")) == ("gone", None)
    assert cache.delete(6) and not cache.delete(6)


@pytest.mark.filterwarnings("ignore::django.core.cache.CacheKeyWarning")
def test_any_string_is_a_key(url):
    cache = Cache(url, {"KEY_FUNCTION": lambda key, prefix, version: key})
    keys = [
        "",
        "\0",
        "\udc80",
        "\udc81",
        "清" * 250,
        "\U0001f600" * 250,
        "x" * 99_999,
        "x" * 99_998,
    ]
    for n, key in enumerate(keys):
        cache.set(key, n)
    assert [cache.incr(key) for key in keys] == [n + 1 for n in range(len(keys))]


def test_an_expired_entry_is_missing_for_every_method(cache):
    cache.set("key", 1, 0.01)
    eventually(lambda: "key" not in cache)
    assert cache.get("key") is None and not cache.touch("key") and not cache.touch("key", None)
    with pytest.raises(ValueError, match="Key 'key' not found"):
        cache.incr("key")
    assert cache.add("key", 2) and cache.get("key") == 2


@pytest.mark.parametrize("timeout", [0, -1])
def test_a_timeout_that_has_passed_removes_the_entry(cache, timeout):
    cache.set_many({"set": 1, "many": 1, "touch": 1, "add": 1})
    cache.set("set", 2, timeout)
    cache.set_many({"many": 2}, timeout)
    assert cache.touch("touch", timeout)
    assert not cache.add("add", 2, timeout) and cache.add("new", 2, timeout)
    assert cache.get_many(["set", "many", "touch", "add", "new"]) == {"add": 1}


def test_touch_changes_the_expiry_and_incr_keeps_it(cache):
    cache.set("n", 1)
    first = expiry(cache, "n")
    assert (cache.incr("n"), cache.incr("n", 0.5), expiry(cache, "n")) == (2, 2.5, first)
    assert cache.touch("n", 10 * HOUR) and (expiry(cache, "n") - first).total_seconds() > 8 * HOUR
    assert cache.touch("n", None) and expiry(cache, "n") is None
    assert cache.touch("n", float("inf")) and cache.get("n") == 2.5


def test_incr_has_no_overflow_and_rejects_other_types(cache):
    cache.set_many({"n": 2**62 - 1, "text": "1"})
    assert [cache.incr("n", 2**62 - 1) for _ in range(3)] == [n * (2**62 - 1) for n in (2, 3, 4)]
    assert cache.decr("n", 2**64) == -4 and cache.incr("n") == -3
    with pytest.raises(TypeError):
        cache.incr("text")
    assert cache.get("text") == "1"


@pytest.mark.slow
@pytest.mark.parametrize("start", [0, 2**70], ids=["stored as an integer", "pickled"])
def test_add_incr_and_touch_are_atomic_across_processes(cache, start):
    def work():
        cache.incr("arrived")
        eventually(lambda: cache.get("arrived") == 3)
        for n in range(80):
            if cache.add(f"key{n}", 1):
                cache.incr("added")
            cache.incr("n")
            assert cache.touch("n", None if n % 2 else HOUR)

    cache.set_many({"n": start, "added": 0, "arrived": 0})
    in_processes(3, work)
    assert cache.get_many(["n", "added"]) == {"n": start + 240, "added": 80}


def test_aincr_is_atomic(cache):
    async def count():
        await asyncio.gather(*(cache.aincr("n") for _ in range(20)), cache.adecr("n"))

    cache.set("n", 0)
    run_async(count())
    assert cache.get("n") == 19


@pytest.mark.parametrize(
    ("frequency", "left"), [(3, [0, 4, 5, 6, 7, 8, 9]), (0, [9]), (100, [0, *range(2, 10)])]
)
@pytest.mark.parametrize("write", ["set", "add", "set_many"])
def test_a_sweep_removes_the_least_recently_written(url, write, frequency, left):
    cache = Cache(url, {"OPTIONS": {"MAX_ENTRIES": 9, "CULL_FREQUENCY": frequency}})
    for key in [*range(9), 0]:
        cache.set(key, 1, None)
    assert len(cache.entries) == 9
    getattr(cache, write)(*([{9: 1}] if write == "set_many" else [9, 1]), None)
    assert list(cache.get_many(range(10))) == left


def test_a_batch_above_the_limit_is_swept_down_to_it(url):
    cache = Cache(url, {"OPTIONS": {"MAX_ENTRIES": 10}})
    cache.set_many(dict.fromkeys(range(4500), 1), None)
    assert len(cache.entries) == 10


@pytest.mark.parametrize(("limit", "frequency"), [(5000, 3), (5000, 0), (10, 3)])
def test_one_write_sweeps_one_step_of_a_large_cache(url, limit, frequency):
    Cache(url, {"OPTIONS": {"MAX_ENTRIES": 5000}}).set_many(dict.fromkeys(range(5000), 1), None)
    cache = Cache(url, {"OPTIONS": {"MAX_ENTRIES": limit, "CULL_FREQUENCY": frequency}})
    cache.set("new", 1, None)
    assert len(cache.entries) == 5001 - SWEEP_STEP
    assert list(cache.get_many([0, 4999, "new"])) == [4999, "new"]


def test_a_cache_that_was_stored_without_an_index_gets_one(url, cache):
    stored = database(url).create_collection("django_cache", consistency="strong")
    stored.put(cache.make_key("old"), {"value": 7, "written": 1.0})
    assert cache.get("old") == 7
    assert stored.explain(None, sort="written", limit=SWEEP_STEP)["index"] == ["written_1"]


@pytest.mark.slow
def test_concurrent_sweeps_keep_up_with_the_writers(url):
    cache = Cache(url, {"OPTIONS": {"MAX_ENTRIES": 3000}})

    def work():
        for batch in range(15):
            cache.set_many({f"{os.getpid()}.{batch}.{n}": 1 for n in range(700)}, None)

    cache.set("first", 1, None)
    in_processes(4, work)
    assert 3000 - 4 * SWEEP_STEP <= len(cache.entries) <= 3000 + 4 * 700


def test_expired_entries_do_not_cause_a_sweep(url):
    cache = Cache(url, {"OPTIONS": {"MAX_ENTRIES": 3, "CULL_FREQUENCY": 0}})
    cache.set("old", 1, None)
    cache.set_many({"a": 1, "b": 1}, 0.01)
    eventually(lambda: not cache.get_many("ab"))
    cache.set("new", 1, None)
    assert "old" in cache


def test_clear_spares_other_collections(url, cache):
    sessions = Cache(url, {"OPTIONS": {"COLLECTION": "sessions"}})
    cache.set("key", 1)
    sessions.set("key", 2, None)
    cache.clear()
    assert (cache.get("key"), sessions.get("key")) == (None, 2)


def test_bad_settings_are_rejected(url):
    with pytest.raises(ImproperlyConfigured, match="LOCATION must be a URL"):
        Cache("", {})
    with pytest.raises(ImproperlyConfigured, match="unknown option 'MAX_ENTRY'"):
        Cache(url, {"OPTIONS": {"MAX_ENTRY": 1}})
