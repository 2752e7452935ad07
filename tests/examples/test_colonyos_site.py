"""`make colonyos-demo` runs its workflow across a restart of the server."""

import subprocess
import sys
from pathlib import Path

import pytest

from support.waiting import DEADLINE

pytest.importorskip("httptools")

SHOWN = """\
Submitted a workflow of 4 processes.
Killing the server with SIGKILL, and starting it again.
  executor: square(3) = 9
  executor: square(4) = 16
  executor: square(12) = 144
  executor: sum(9, 16, 144) = 169
The workflow has succeeded with the output [169].
"""


@pytest.mark.slow
def test_it_prints_the_result_of_the_workflow():
    command = [sys.executable, "-m", "examples.colonyos_site"]
    root = Path(__file__).parents[2]
    done = subprocess.run(command, cwd=root, capture_output=True, text=True, timeout=DEADLINE)
    assert (done.returncode, done.stdout) == (0, SHOWN), done.stderr
