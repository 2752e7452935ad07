"""The cache keeps what is read again: never behind LRU, and close to S3-FIFO, at the same number of bytes."""

from __future__ import annotations

import pytest

from bench.harness.data import Zipf
from bench.workloads.cache.hit_ratios import engine_ratio, loop, mixed, moving
from bench.workloads.cache.policies import Lru, S3Fifo, hit_ratio

COUNT, SIZE, SHARE = 10_000, 1_900, 0.1


@pytest.mark.parametrize("trace", ["zipf", "zipf and scans"])
def test_beside_simulated_policies(trace):
    keys = Zipf(COUNT).take(60_000) if trace == "zipf" else mixed(COUNT, 60_000)
    found = engine_ratio(keys, COUNT, SIZE, SHARE)
    capacity = int(COUNT * SHARE)
    assert found > hit_ratio(Lru(capacity), keys) + 0.02
    assert found > hit_ratio(S3Fifo(capacity), keys) - 0.015


def test_new_documents_find_room_beside_those_that_were_read_much():
    keys = moving(COUNT, 40_000)
    assert (
        engine_ratio(keys, COUNT, SIZE, SHARE) > hit_ratio(S3Fifo(int(COUNT * SHARE)), keys) + 0.05
    )


def test_a_part_of_a_loop_that_is_longer_than_the_cache_stays():
    assert engine_ratio(loop(COUNT, 40_000, SHARE), COUNT, SIZE, SHARE) > 0.5
