"""The distributions of YCSB, and the verification of its workloads."""

import random
from collections import Counter
from contextlib import closing

import pytest

from bench.harness.timing import WrongAnswerError
from bench.harness.zipf import SCRAMBLED_ZETA, Latest, Scrambled, fnv64
from bench.peers import ycsb
from bench.peers.mix import LOAD, Mix
from bench.peers.registry import VARIANTS

DRAWS = 50_000


def test_hash_matches_ycsb():
    """The names of the first two records that YCSB itself loads."""
    assert fnv64(0) == 6284781860667377211
    assert fnv64(1) == 8517097267634966620


def test_scrambled_distribution_is_zipfian():
    requests = Scrambled(random.Random(1))
    (popular, first), (_, second) = Counter(
        requests.take(100_000) for _ in range(DRAWS)
    ).most_common(2)
    assert popular == fnv64(0) % 100_000
    assert first / DRAWS == pytest.approx(1 / SCRAMBLED_ZETA, rel=0.1)
    assert second / first == pytest.approx(2**-0.99, rel=0.1)


def test_latest_distribution_favors_new_documents():
    requests = Latest(1_000, random.Random(1))
    for count in (1_000, 2_000):
        harmonic = sum(rank**-0.99 for rank in range(1, count + 1))
        drawn = Counter(requests.take(count) for _ in range(DRAWS))
        assert drawn[count - 1] / DRAWS == pytest.approx(1 / harmonic, rel=0.05)
        assert 0 <= min(drawn) < count // 10


def test_lost_updates_abort_the_run(tmp_path):
    with closing(VARIANTS["VelocityDB/none/memory-only"].open(tmp_path)) as peer:
        mix = Mix(peer, ycsb.records(100))
        for call, arguments in mix.take(LOAD, 1):
            call(*arguments)
        mix.verify()
        mix.take(ycsb.WORKLOADS[0], 1_000)
        with pytest.raises(WrongAnswerError, match="user"):
            mix.verify()
