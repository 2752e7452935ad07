"""Runs mypy and pyright on a program, as a user of the package would."""

import os
import subprocess
import sys
from pathlib import Path

import pytest

import velocity
from support.waiting import DEADLINE

CHECKERS = {
    "mypy": [
        "--config-file=",
        "--strict",
        "--follow-imports=silent",
    ],  # as for an installed package
    "pyright": ["--pythonpath", sys.executable],
}


def type_check(checker: str, program: str, directory: Path) -> subprocess.CompletedProcess[str]:
    """Write the program to `program.py` in the directory, and check it."""
    pytest.importorskip(checker)
    path = directory / "program.py"
    path.write_text(program, encoding="utf-8")
    return subprocess.run(
        [sys.executable, "-m", checker, *CHECKERS[checker], str(path)],
        cwd=Path(velocity.__file__).parents[1],
        env=os.environ | {"PYRIGHT_PYTHON_IGNORE_WARNINGS": "1"},  # it looks for a newer version
        capture_output=True,
        text=True,
        timeout=3 * DEADLINE,
    )
