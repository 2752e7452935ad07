"""The unit in docs/operations/systemd.md is valid."""

from __future__ import annotations

import shutil
import subprocess
import sys

import pytest

from support.manual import blocks_of, read_page
from support.waiting import DEADLINE

pytestmark = pytest.mark.slow


@pytest.fixture
def unit(tmp_path):
    """The unit's file, for an application in the temporary directory."""
    blocks = blocks_of(read_page("docs/operations/systemd.md"))
    (text,) = (block.source for block in blocks if block.language == "ini")
    text = text.replace("/srv/app/.venv/bin/velocity", f"{sys.executable} -m velocity")
    path = tmp_path / "app-worker.service"
    path.write_text(text.replace("/srv/app", str(tmp_path)))
    return path


@pytest.mark.skipif(not shutil.which("systemd-analyze"), reason="needs systemd-analyze")
def test_systemd_accepts_the_unit(unit):
    command = ["systemd-analyze", "verify", unit]
    done = subprocess.run(command, capture_output=True, text=True, timeout=DEADLINE)
    assert done.returncode == 0, done.stderr
    assert unit.name not in done.stderr  # an invalid setting is only a warning
