"""Tests that switch users leave the permissions of the developer's directories unchanged."""

import os
import subprocess
import sys

import pytest

from support.manual import ROOT
from support.waiting import DEADLINE


@pytest.mark.slow
def test_a_private_test_root_stays_private(tmp_path):
    home = tmp_path / "home"
    home.mkdir(mode=0o700)
    files = [path for path in ROOT.glob("tests/**/test_*.py") if "os.setuid(" in path.read_text()]
    selected = "other_user or permission or root"
    options = ["-p", "no:cacheprovider", "-k", f"({selected}) and not stays_private"]
    done = subprocess.run(
        [sys.executable, "-m", "pytest", f"--basetemp={home}/tests", *options, *files],
        cwd=ROOT,
        env=os.environ | {"TMPDIR": str(home)},
        capture_output=True,
        text=True,
        timeout=DEADLINE,
    )
    assert done.returncode == 0, done.stdout
    assert home.stat().st_mode & 0o777 == 0o700
