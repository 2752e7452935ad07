"""Downloads the source distributions that contain the frameworks' own test suites, and runs them."""

import os
import re
import subprocess
import sys
import tarfile
import tempfile
from importlib.metadata import version
from pathlib import Path

from support.manual import ROOT
from support.waiting import DEADLINE

CACHE = Path(__file__).parents[2] / "build" / "upstream"
DOWNLOAD_TIMEOUT = 600  # seconds


def source_of(distribution: str) -> Path:
    """Return the unpacked source of the installed version."""
    target = CACHE / f"{distribution}-{version(distribution)}"
    if not target.exists():
        CACHE.mkdir(parents=True, exist_ok=True)
        with tempfile.TemporaryDirectory(dir=CACHE) as scratch:
            download = [sys.executable, "-m", "pip", "download", "-q", "--no-deps", "-d", scratch]
            pinned = ["--no-binary", distribution, f"{distribution}=={version(distribution)}"]
            subprocess.run([*download, *pinned], check=True, timeout=DOWNLOAD_TIMEOUT)
            with tarfile.open(next(Path(scratch).glob("*.tar.gz"))) as archive:
                archive.extractall(Path(scratch, "source"), filter="data")
            next(Path(scratch, "source").iterdir()).rename(target)
    return target


def run_suite(suite: str, distribution: str, passes_min: int, directory: Path) -> None:
    """Run a test module that imports the tests of a distribution. None of them may fail."""
    (directory / "test_suite.py").write_text(suite)
    done = subprocess.run(
        [sys.executable, "-m", "pytest", "-q", "--tb=short", f"--basetemp={directory}/temporary"],
        cwd=directory,
        env=os.environ | {"PYTHONPATH": f"{source_of(distribution)}{os.pathsep}{ROOT}"},
        capture_output=True,
        text=True,
        timeout=DEADLINE,
    )
    assert done.returncode == 0, done.stdout
    assert int(re.search(r"(\d+) passed", done.stdout)[1]) >= passes_min, done.stdout
    print(done.stdout.splitlines()[-1])
