"""What setup.py does before it compiles anything."""

import subprocess
import sys
from pathlib import Path

import pytest

from support.waiting import DEADLINE


@pytest.mark.parametrize("kind", ["wheel", "editable"])
def test_the_first_step_of_a_build_on_windows_points_to_wsl(kind):
    """Installers call this hook first, whether the source is a path, a git URL or an sdist."""
    code = (
        "import sys, setuptools.build_meta as backend\n"
        "sys.platform = 'win32'\n"
        f"backend.get_requires_for_build_{kind}()\n"
    )
    command, root = [sys.executable, "-c", code], Path(__file__).parents[2]
    done = subprocess.run(command, cwd=root, capture_output=True, text=True, timeout=DEADLINE)
    assert (done.returncode, done.stdout) == (1, "")
    assert done.stderr.startswith("VelocityDB does not support Windows. Install it in WSL 2")
