"""Sizes and stores for the benchmarks that pytest runs.

`pytest bench` measures with 100,000 documents, `pytest bench --benchmark-disable` only runs each
benchmark once with 2,000. VELOCITY_BENCH_DOCUMENTS overrides the number.
"""

import os
from collections.abc import Iterator
from typing import Any

import pytest

import velocity
from bench.harness import baselines
from bench.harness.command import require_release_build
from bench.harness.data import pairs
from bench.harness.timing import Case

MODES = ("memory-only", "memory-first", "hybrid", "persistent")


def pytest_configure() -> None:
    require_release_build()


@pytest.fixture(scope="session")
def document_count(request: pytest.FixtureRequest) -> int:
    smoke = request.config.getoption("benchmark_disable", False)
    return int(os.environ.get("VELOCITY_BENCH_DOCUMENTS", 2_000 if smoke else 100_000))


@pytest.fixture(scope="module", params=MODES)
def users(
    request: pytest.FixtureRequest, document_count: int, tmp_path_factory: pytest.TempPathFactory
) -> Iterator[Any]:
    """A filled collection in each storage mode."""
    directory = None if request.param == "memory-only" else str(tmp_path_factory.mktemp("data"))
    with velocity.open(directory, storage_mode=request.param) as database:
        collection = database.create_collection("users")
        collection.put_many(pairs(range(document_count)))
        assert len(collection) == document_count
        yield collection


@pytest.fixture(scope="module")
def plain(document_count: int) -> baselines.Plain:
    return baselines.plain_documents(document_count)


@pytest.fixture(scope="module")
def packed(document_count: int) -> baselines.Packed:
    return baselines.packed_documents(document_count)


class Loop:
    """Builds new arguments for each round, times only the call, and verifies the result."""

    CHUNK = 1_000

    def __init__(self, benchmark: Any) -> None:
        self.benchmark = benchmark

    def __call__(self, case: Case) -> None:
        numbers: list[int] = []

        def setup() -> tuple[tuple[Any], dict[str, Any]]:
            numbers[:] = case.access.take(self.CHUNK)
            return (case.prepare(numbers),), {}

        self.benchmark.extra_info["documents per round"] = self.CHUNK
        answer = self.benchmark.pedantic(case.run, setup=setup, rounds=50, warmup_rounds=2)
        assert answer == case.expect(numbers)
        assert case.check(numbers)


@pytest.fixture
def loop(benchmark: Any) -> Loop:
    return Loop(benchmark)
