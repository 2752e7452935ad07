"""The example cluster runs each job once, even though its leader is killed."""

import subprocess
import sys
from pathlib import Path

import pytest

from support.waiting import DEADLINE

ROOT = Path(__file__).parents[2]


@pytest.mark.slow
@pytest.mark.races("examples/cluster")
def test_each_job_is_done_once():
    command = [sys.executable, "-m", "examples.cluster", "--jobs", "40", "--workers", "2"]
    done = subprocess.run(command, cwd=ROOT, capture_output=True, text=True, timeout=DEADLINE)
    assert done.returncode == 0, done.stdout + done.stderr
    assert "the leader (SIGKILL)" in done.stdout and done.stdout.count("verified: ") == 4
