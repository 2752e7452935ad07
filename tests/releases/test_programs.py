"""Programs that were written against earlier releases still run.

Never change the calls or assertions of a program to make it pass. Add programs for the new features
of each release.
"""

import os
import signal
import subprocess
import sys
from contextlib import suppress
from importlib.util import find_spec
from pathlib import Path

import pytest

import velocity
from support.processes.programs import Program
from support.waiting import DEADLINE

pytestmark = pytest.mark.slow

PROGRAMS = sorted(Path(__file__).with_name("programs").glob("*.py"))
# A program prints a line with this prefix if it omits a part for lack of a dependency.
OMISSION = "not checked, "
# Without these packages, a program omits a part and prints nothing.
OPTIONAL_PACKAGES = {
    "arrow_in": ["pandas"],
    "cluster": ["prometheus_client"],
    "columns": ["numpy", "pandas", "pyarrow"],
    "coroutines": ["numpy", "pandas", "pyarrow", "tantivy"],
    "fulltext": ["tantivy"],
    "shell_transfer": ["msgpack"],
}


def run(path: Path, directory: Path) -> str:
    """Run a program, which must succeed, and return its output. Kill any processes it leaves."""
    environment = os.environ | {"PYTHONPATH": str(Path(velocity.__file__).parents[1])}
    environment.pop("VELOCITY_DATA_DIR", None)
    environment.pop("PYTHONOPTIMIZE", None)  # it would disable the assertions
    with Program(
        [sys.executable, path],
        cwd=directory,
        env=environment,
        stdin=subprocess.DEVNULL,
        stdout=subprocess.PIPE,
        stderr=subprocess.PIPE,
        text=True,
        start_new_session=True,
    ) as program:
        try:
            code = program.wait(2 * DEADLINE)
        finally:
            with suppress(ProcessLookupError, PermissionError):  # the latter on macOS, for zombies
                os.killpg(program.pid, signal.SIGKILL)
    assert code == 0, program.stderr.read()
    return program.stdout.read()


@pytest.mark.parametrize("path", PROGRAMS, ids=lambda path: path.stem)
def test_program(path, tmp_path):
    lines = run(path, tmp_path).splitlines()
    omissions = [line.removeprefix(OMISSION) for line in lines if line.startswith(OMISSION)]
    for package in OPTIONAL_PACKAGES.get(path.stem, ()):
        if find_spec(package) is None:
            omissions.append(f"{package} is not installed")
    if omissions:
        pytest.skip("; ".join(omissions))
