"""Downloads the source distributions that contain the frameworks' own test suites."""

from __future__ import annotations

import subprocess
import sys
import tarfile
import tempfile
from importlib.metadata import version
from pathlib import Path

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
