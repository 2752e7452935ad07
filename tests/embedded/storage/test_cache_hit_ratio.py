"""The cache's hit ratio is better than LRU's and close to S3-FIFO's at the same size in bytes."""

import pytest

from bench.harness.data import Zipf
from bench.workloads.cache.hit_ratios import engine_ratio, loop, mixed, moving
from bench.workloads.cache.policies import Lru, S3Fifo, hit_ratio

COUNT, SIZE, SHARE = 10_000, 1_900, 0.1


@pytest.mark.parametrize("trace", ["zipf", "zipf and scans"])
def test_hit_ratio_compared_with_simulated_policies(trace):
    keys = Zipf(COUNT).take(60_000) if trace == "zipf" else mixed(COUNT, 60_000)
    found = engine_ratio(keys, COUNT, SIZE, SHARE)
    capacity = int(COUNT * SHARE)
    assert found > hit_ratio(Lru(capacity), keys) + 0.02
    assert found > hit_ratio(S3Fifo(capacity), keys) - 0.015


def test_cache_adapts_to_a_moving_hot_set():
    keys = moving(COUNT, 40_000)
    assert (
        engine_ratio(keys, COUNT, SIZE, SHARE) > hit_ratio(S3Fifo(int(COUNT * SHARE)), keys) + 0.05
    )


def test_part_of_a_loop_larger_than_the_cache_stays_cached():
    assert engine_ratio(loop(COUNT, 40_000, SHARE), COUNT, SIZE, SHARE) > 0.5
