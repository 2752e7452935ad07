"""The benchmarks also run on their own, outside the report."""

import shutil

import pytest

from bench import instructions
from bench.harness.command import ROOT
from bench.workloads.cluster import claims
from bench.workloads.cold import growth, reads, waits
from bench.workloads.columns import frames
from bench.workloads.documents import embedded, snapshots, threads
from bench.workloads.everyday import importing, pipeline_forms, query_forms, update_forms
from bench.workloads.processes import failover, read_only, sharing_overhead
from bench.workloads.queues import workers
from bench.workloads.storage import backups, commits, footprint, hot_set, space

ARGUMENTS = {
    backups: ["--count", "1000", "--rounds", "1"],
    snapshots: ["--count", "1000", "--rounds", "1"],
    claims: ["--count", "100", "--rounds", "1", "--seconds", "0.01", "--against", str(ROOT)],
    commits: ["--rounds", "1", "--seconds", "0.01"],
    embedded: ["--count", "1000", "--rounds", "1"],
    read_only: ["--count", "1000", "--rounds", "1"],
    footprint: [],
    frames: ["--count", "1000", "--rounds", "1"],
    growth: ["--count", "1000", "--rounds", "1"],
    hot_set: ["--count", "1000", "--rounds", "1", "--seconds", "0.01"],
    reads: ["--count", "1000", "--rounds", "1"],
    waits: ["--count", "1000", "--rounds", "1"],
    pipeline_forms: ["--count", "4000", "--rounds", "1"],
    query_forms: ["--count", "4000", "--rounds", "1"],
    update_forms: ["--count", "4000", "--rounds", "1"],
    importing: ["--count", "1000", "--rounds", "1"],
    failover: ["--count", "1000", "--rounds", "1", "--seconds", "0.01"],
    threads: ["--count", "1000", "--rounds", "1"],
    workers: ["--jobs", "100", "--rounds", "1", "--baseline", str(ROOT)],
}


@pytest.mark.parametrize("module", ARGUMENTS, ids=lambda module: module.__name__)
def test_workload_runs_standalone(module, tmp_path, capsys):
    module.main([*ARGUMENTS[module], "--dir", str(tmp_path)])
    assert capsys.readouterr().out.startswith("**")
    assert not list(tmp_path.iterdir())


@pytest.mark.skipif(not shutil.which("valgrind"), reason="requires valgrind")
def test_instructions_are_counted(tmp_path, capsys):
    sharing_overhead.main(["--count", "100", "--dir", str(tmp_path)])
    assert "| compare_and_swap |" in capsys.readouterr().out


@pytest.mark.skipif(not shutil.which("valgrind"), reason="requires valgrind")
def test_instructions_of_the_hot_calls_are_compared(tmp_path, capsys):
    instructions.main([str(ROOT), "--count", "100", "--dir", str(tmp_path)])
    _, _, *rows = [line.split(" | ") for line in capsys.readouterr().out.splitlines()]
    counts = {title.removeprefix("| "): int(now.replace(",", "")) for title, _, now, _ in rows}
    assert len(counts) == 8
    for mode in ("memory-only", "default mode"):
        writes = counts[f"put, {mode}"], counts[f"compare_and_swap, {mode}"]
        assert 0 < counts[f"get, {mode}"] < min(writes)


def test_constant_disk_usage_is_settled_immediately(tmp_path):
    file = tmp_path / "file"
    file.write_bytes(bytes(8192))
    size, seconds = space.settle(tmp_path, quiet=0.05)
    assert (size, seconds) == (8192, 0)
