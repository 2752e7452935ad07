"""The distributions of YCSB, and a small run of its workloads."""

import random
from collections import Counter

import pytest

from bench.harness.timing import WrongAnswerError
from bench.harness.zipf import SCRAMBLED_ZETA, Latest, Scrambled, fnv64
from bench.peers.mix import Mix
from bench.peers.registry import VARIANTS
from bench.workloads.documents import ycsb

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


class WrongStore:
    """A store that returns a wrong age."""

    def read(self, id):
        return {"age": -1}


def test_wrong_result_aborts_the_run():
    with pytest.raises(WrongAnswerError, match="YCSB C"):
        Mix(WrongStore(), 100).run("C", 0.001)


def test_only_selected_workloads_and_stores_run(capsys):
    sizes = ["--count", "1000", "--rounds", "1", "--block-ms", "0.2"]
    ycsb.main([*sizes, "--workloads", "AE", "--stores", "VelocityDB", "dict of dicts"])
    printed = capsys.readouterr().out
    assert "| Store | A | E |" in printed
    for variant in VARIANTS.values():
        line = f"| {variant.label} |"
        assert (line in printed) == (variant.name in ("VelocityDB", "dict of dicts"))
