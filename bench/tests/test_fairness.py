"""All stores do the same work, and all of it is counted."""

import threading
import time
from contextlib import closing
from dataclasses import asdict
from pathlib import Path

import pytest

from bench.harness.data import Uniform
from bench.harness.interpreters import call_with
from bench.harness.timing import Case, measure
from bench.peers import ycsb
from bench.peers.compare import Schedule, compare
from bench.peers.datasets import Dataset
from bench.peers.mix import LOAD, Workload
from bench.peers.registry import STORES, UNAVAILABLE, package_of, tuned_variants
from bench.peers.sqlite import connect
from bench.peers.worker import Worker
from bench.tests.peer_checks import documents_after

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
    worker = Worker("Redis/none/appendonly no", tmp_path, Dataset(100))
    with closing(worker.peer) as peer:
        worker.begin(0.001)
        worker.prepare(asdict(LOAD), 1)
        worker.run()
        peer.call("EVAL", "for n = 1, 3e7 do end", 0)
        assert worker.end()["background_ns"] > 10_000_000


def test_every_store_ends_ycsb_with_the_same_documents(tmp_path: Path) -> None:
    contents = []
    for store, key in tuned_variants(STORES).items():
        (tmp_path / store).mkdir()
        arguments = key, tmp_path / store, ycsb.records(200), ycsb.WORKLOADS
        contents.append(call_with(package_of(key), documents_after, *arguments))
    first, *others = contents
    assert len(first) > 200
    assert others and all(each == first for each in others)


def test_costs_cover_the_same_work_in_every_store(tmp_path: Path) -> None:
    dataset = Dataset(200, cache_mb=1, text_size=1_000)
    workload = Workload("batches", {"put_many": 100}, passes=3, batch=100)
    schedule = Schedule(rounds=2, idle_s=0.001, parent=tmp_path)
    for costs in compare(tuned_variants(STORES), dataset, [workload], schedule)["batches"].values():
        assert costs.operations == 600
        assert 0 < costs.tail_ns < costs.wall_ns
        assert costs.peak_disk_bytes > 200_000


def test_sqlite_takes_no_lock_per_statement(tmp_path: Path) -> None:
    with closing(connect(tmp_path / "file")) as db:
        assert db.execute("PRAGMA locking_mode").fetchone() == ("exclusive",)
        assert db.execute("PRAGMA journal_mode").fetchone() == ("wal",)
