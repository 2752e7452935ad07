"""All stores do the same work, and all of it is counted."""

import threading
import time
from contextlib import closing
from pathlib import Path

import pytest

from bench.harness.data import Uniform, document
from bench.harness.timing import Case, measure
from bench.peers.registry import UNAVAILABLE, VARIANTS
from bench.peers.sqlite import connect
from bench.peers.worker import Worker

BURST_NS = 200_000_000


def use_cpu(nanoseconds: int) -> None:
    end = time.thread_time_ns() + nanoseconds
    while time.thread_time_ns() < end:
        pass


def test_background_work_of_one_round_is_charged_to_its_store() -> None:
    rounds, calls = 5, iter(range(100))

    def plain(numbers: list[int]) -> int:
        use_cpu(1_000_000)  # longer than a block, which therefore makes one call
        return len(numbers)

    def compacting(numbers: list[int]) -> int:
        if next(calls) == 2:
            thread = threading.Thread(target=use_cpu, args=(BURST_NS,))
            thread.start()
            thread.join(60)
        return plain(numbers)

    cases = [
        Case("compacting", Uniform(1), list, compacting, len, chunk=1, background=True),
        Case("plain", Uniform(1), list, plain, len, chunk=1),
    ]
    samples = measure(cases, rounds, 0.0005)
    assert (
        samples["plain"].cpu_median() < 0.9 * BURST_NS / rounds < samples["compacting"].cpu_median()
    )


@pytest.mark.skipif("Redis" in UNAVAILABLE, reason="requires Redis")
def test_server_counts_as_background_work(tmp_path: Path) -> None:
    worker = Worker("Redis/none/appendonly no", tmp_path)
    with closing(worker.peer) as peer:
        worker.start_background(0.001)
        peer.call("EVAL", "for n = 1, 3e7 do end", 0)
        assert worker.background_ns() > 10_000_000


@pytest.mark.parametrize("variant", VARIANTS)
def test_read_decodes_all_fields(variant: str, tmp_path: Path) -> None:
    with closing(VARIANTS[variant].open(tmp_path)) as peer:
        peer.put("a", document(1))
        found = peer.read("a")
        assert type(found) is dict and found == document(1)


def test_sqlite_takes_no_lock_per_statement(tmp_path: Path) -> None:
    with closing(connect(tmp_path / "file")) as db:
        assert db.execute("PRAGMA locking_mode").fetchone() == ("exclusive",)
        assert db.execute("PRAGMA journal_mode").fetchone() == ("wal",)
