"""The example scheduler finishes all its jobs, and its checks detect unfinished ones."""

import subprocess
import sys
from pathlib import Path

import pytest

from examples.scheduler import __main__ as scheduler
from examples.scheduler.progress import Counts, line
from support.waiting import DEADLINE
from velocity import Config
from velocity.py.colonyos import ColonyOSAdapter, Process

ROOT = Path(__file__).parents[2]


@pytest.mark.slow
@pytest.mark.races("examples/scheduler")
def test_scheduler_finishes_all_jobs(tmp_path):
    command = [sys.executable, "-m", "examples.scheduler", "--jobs", "60", "--dir", tmp_path / "db"]
    done = subprocess.run(command, cwd=ROOT, capture_output=True, text=True, timeout=DEADLINE)
    assert (done.returncode, done.stdout) == (0, "all checks passed\n"), done.stderr
    assert "0 running, 0 waiting, 2 failed" in done.stderr


def test_check_reports_unfinished_work():
    with ColonyOSAdapter(Config()) as db:
        late = Process.create(scheduler.spec("nobody", "digest", "text"))
        db.add_process(late)
        db.mark_failed(late.processid, ["out of luck"])
        wrong = scheduler.check(db, 5, "no graph", [late.processid, "no process"])
    assert [each.split()[0] for each in wrong] == [
        "the",
        "process",
        "process",
        "expected",
        "expected",
    ]
    assert wrong[3:] == [
        "expected 2 failed processes, got 1",
        "expected at least 8 successful processes, got 0",
    ]


def test_progress_line():
    now = Counts(waiting=6, running=2, successful=3, failed=1)
    assert line(now) == f"[{'#' * 10:<30}] 4 of 12 done, 2 running, 6 waiting, 1 failed"
    assert line(Counts(0, 0, 0, 0)).startswith(f"[{'':<30}] 0 of 0")
