"""The demo: traces, latencies, a full run with its kill, and failing checks."""

import gzip
import re

import pytest

import velocity
from support.queues import HOUR, abandon
from velocity.py.tools.cli import main
from velocity.py.tools.demo.jobs import TraceError, synthetic_jobs, trace_jobs
from velocity.py.tools.demo.latency import Latencies
from velocity.py.tools.demo.proof import prove
from velocity.py.tools.demo.report import WorkerResult
from velocity.py.tools.demo.worker import Executor, _permits

TRACE = """\
; Version: 2.2
; MaxJobs: 3

1 0 5 10 2 -1 -1 2 60 -1 1 7 3 4 1 1 -1 -1
2 30 -1 20 1 -1 -1 1 60 -1 1 8 3 4 0 1 -1 -1
  3   60 -1 30  4 -1 -1 1 60 -1 1 8 3 4 0 1 -1 -1
"""


def test_synthetic_jobs_are_deterministic():
    jobs = list(synthetic_jobs(50))
    assert jobs == list(synthetic_jobs(50))
    assert jobs == list(synthetic_jobs(80))[:50]
    assert [job["number"] for job in jobs] == list(range(1, 51))


@pytest.mark.parametrize("pack", [bytes, gzip.compress], ids=["plain", "gzip"])
def test_trace_is_parsed(pack, tmp_path):
    path = tmp_path / "trace.swf"
    path.write_bytes(pack(TRACE.encode()))
    problems = []
    jobs = list(trace_jobs(str(path), problems.append))
    assert [job["number"] for job in jobs] == [1, 2, 3]
    assert jobs[0] == {
        "number": 1, "submit_time": 0, "run_time": 10, "processors": 2, "user": 7, "group": 3,
        "queue": 1,
    }  # fmt: skip
    assert problems == []


def test_bad_lines_of_a_trace_are_reported_with_their_number(tmp_path):
    path = tmp_path / "trace.swf"
    text = TRACE + "4 0 5\n" + TRACE.splitlines()[3] + "\n" + "x" + TRACE.splitlines()[4] + "\n"
    path.write_bytes(text.encode() + b"\xff\x00\n" + b"-1 " + b"0 " * 17)
    problems = []
    assert len(list(trace_jobs(str(path), problems.append))) == 3
    assert [problem.split(": ", 1)[0] for problem in problems] == [
        f"{path}:{line}" for line in (7, 8, 9, 10, 11)
    ]
    assert "expected 18 columns, got 3" in problems[0]
    assert "duplicate job number 1" in problems[1]
    assert "must be an integer, got 'x2'" in problems[2]


@pytest.mark.parametrize(
    "content",
    [None, gzip.compress(TRACE.encode())[:-10], b"\x1f\x8b\x08"],
    ids=["missing", "truncated", "header only"],  # the compressed bytes contain the time
)
def test_unreadable_trace_raises(content, tmp_path):
    path = tmp_path / "trace.swf"
    if content is not None:
        path.write_bytes(content)
    with pytest.raises(TraceError, match=r"trace\.swf"):
        list(trace_jobs(str(path), lambda text: None))


def test_percentiles_are_accurate_to_three_percent():
    latencies = Latencies()
    for nanoseconds in range(1, 100_001):
        latencies.add(nanoseconds)
    assert latencies.count == 100_000
    for part in (0.01, 0.5, 0.99, 1.0):
        assert latencies.percentile(part) == pytest.approx(part * 100, rel=0.033)
    again = Latencies.from_plain(latencies.to_plain())
    again.merge(latencies)
    assert again.count == 200_000
    assert again.percentile(0.5) == latencies.percentile(0.5)
    assert Latencies().percentile(0.5) == 0
    one = Latencies()
    one.add(0)
    assert one.percentile(1) == 0


@pytest.mark.slow
@pytest.mark.parametrize("mode", ["persistent", "memory-first"])
def test_full_run(mode, tmp_path, capfd):
    keep = tmp_path / "kept"
    code = main(["demo", "--jobs", "3000", "--workers", "3", "--mode", mode, "--keep", str(keep)])
    out, err = capfd.readouterr()
    assert (code, err) == (0, ""), out
    assert "killed the worker process (SIGKILL)" in out
    assert "verified: each of the 3,000 jobs ran exactly once" in out
    assert "acknowledged before the kill were recovered as done" in out
    assert "FAILED" not in out
    assert re.search(r"claim latency +p50 [\d.,]+ µs, p99 [\d.,]+ µs", out)
    with velocity.open(keep) as db:
        assert db.queue("jobs").counts()["done"] == 3000
        assert len(db["runs"]) == 3000


@pytest.mark.slow
@pytest.mark.parametrize("jobs", [2, 3, 10, 1000])
def test_small_runs_are_also_killed_halfway(jobs, capfd):
    """The kill must come during the work, even if all jobs could finish before the first report."""
    assert main(["demo", "--jobs", str(jobs), "--workers", "2"]) == 0
    out = capfd.readouterr().out
    done = int(re.search(r"\(SIGKILL\) after ([\d,]+) jobs?", out)[1].replace(",", ""))
    assert jobs // 2 <= done <= max(jobs // 2, 3 * jobs // 4) < jobs


def test_a_trace_is_run(tmp_path, capfd):
    path = tmp_path / "trace.swf"
    path.write_text(TRACE + "bad\n", encoding="utf-8")
    assert main(["demo", "--trace", str(path), "--workers", "2"]) == 0
    out, err = capfd.readouterr()
    assert "each of the 3 jobs ran exactly once" in out
    assert err == f"skipped: {path}:7: expected 18 columns, got 1\n"


def test_keep_rejects_a_non_empty_directory(tmp_path, capfd):
    (tmp_path / "file").touch()
    assert main(["demo", "--keep", str(tmp_path)]) == 2
    assert "--keep" in capfd.readouterr().err


@pytest.fixture
def proved(tmp_path):
    """Return a function that applies a change to a finished run of four jobs and verifies it."""

    def prove_after(change):
        with velocity.open(tmp_path / "d", storage_mode="persistent") as db:
            queue = db.queue("jobs", lease=HOUR, keep=None)
            db.create_collection("runs")
            for number in range(4):
                queue.put({"number": number}, id=f"j{number}")
                Executor(db, queue, "w", None).finish(queue.claim())
            change(db)
        numbers = {f"j{number}": number for number in range(4)}
        result = WorkerResult(done=2), WorkerResult(done_before=2)
        return prove(str(tmp_path / "d"), "persistent", numbers, *result)

    return prove_after


def test_checks_pass_on_a_correct_run(proved):
    proof = proved(lambda db: None)
    assert proof.holds
    assert len(proof.lines) == 6


FAULTS = {
    "lost": (lambda db: db.delete("jobs", "j1"), "j1 is missing"),
    "altered": (lambda db: db.update("jobs", "j1", {"body": {"number": 9}}), "number 9"),
    "more": (lambda db: db.put("jobs", "x", db["jobs"]["j1"].fields), "x was never loaded"),
    "not done": (lambda db: db.update("jobs", "j1", {"state": "held"}), "j1 is held"),
    "no run": (lambda db: db.delete("runs", "j1"), "j1 is done but has no run"),
    "ran twice": (lambda db: db.update("runs", "j1", {"attempt": 1}), "j1 ran 2 times"),
    "another ran it": (lambda db: db.update("jobs", "j1", {"result": "v"}), "by v but run by w"),
    "ran for no job": (lambda db: db.put("runs", "x", {}), "x has a run but no job"),
    "stale claim": (lambda db: db.update("jobs", "j1", {"attempts": 2}), "in attempt 1 of 2"),
}


@pytest.mark.parametrize("name", FAULTS)
def test_checks_detect_each_fault(name, proved):
    change, message = FAULTS[name]
    proof = proved(change)
    assert not proof.holds
    assert any(message in line for line in proof.lines)
    assert any(line.startswith("FAILED") for line in proof.lines)


def test_only_the_latest_claim_of_a_job_records_a_run():
    with velocity.open() as db:
        queue, runs = db.queue("jobs", lease=HOUR), db.create_collection("runs")
        id, permit = queue.put({}), _permits(1)
        late, other = (Executor(db, queue, name, permit) for name in ("late", "other"))
        late.finish(abandon(queue))
        assert (late.done, late.lost, len(runs)) == (0, 1, 0)
        assert permit.qsize() == 1  # the failed finish has not used it up
        other.run()
        assert (other.done, other.requeued, other.error) == (1, 1, None)
        assert runs[id].fields == {"executor": "other", "attempt": 2}
