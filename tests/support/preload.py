"""Compiles libraries that replace functions of the C library in a child process."""

import os
import subprocess
from pathlib import Path

from support.waiting import DEADLINE


def without_sanitizer() -> dict[str, str]:
    """Return an environment for other people's programs, whose leaks a sanitizer would report."""
    return {**os.environ, "LD_PRELOAD": ""}


def build_preload(source: str, library: Path, *flags: str) -> str:
    """Compile C source text, and return a value of LD_PRELOAD that adds the library."""
    command = ["cc", *flags, "-shared", "-fPIC", "-o", library, "-xc", "-", "-ldl"]
    subprocess.run(
        command, input=source, env=without_sanitizer(), text=True, check=True, timeout=DEADLINE
    )
    return f"{os.environ.get('LD_PRELOAD', '')} {library}"
