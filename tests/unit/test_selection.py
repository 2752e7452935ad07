"""--modes=some always includes the default storage mode, and --modes=rest is its complement."""

import os
import subprocess
import sys
from pathlib import Path

import pytest

import velocity

TESTS = """
@pytest.mark.parametrize("mode", MODES)
@pytest.mark.parametrize("case", range(4))
def test_all_{name}(mode, case): pass

@pytest.mark.parametrize("mode", DURABLE)
def test_durable_{name}(mode): pass

@pytest.mark.parametrize("mode, case", list(zip([*MODES, "persistent"], range(4))))
def test_uneven_{name}(mode, case): pass
"""


def collected(folder, modes):
    command = [sys.executable, "-m", "pytest", "-p", "support.selection", "--collect-only", "-q"]
    paths = [Path(__file__).parents[1], Path(velocity.__file__).parents[1]]
    output = subprocess.check_output(
        [*command, f"--modes={modes}"],
        cwd=folder,
        env=os.environ | {"PYTHONPATH": os.pathsep.join(map(str, paths))},
        text=True,
        timeout=120,
    )
    return {line for line in output.splitlines() if "::" in line}


def functions(cases):
    return {case.partition("[")[0] for case in cases}


@pytest.mark.slow
def test_the_sample_has_the_default_mode_of_every_test(tmp_path):
    source = "import pytest\nfrom support.backends import DURABLE, MODES\n"
    source += "".join(TESTS.format(name=name) for name in "abcdefgh")
    folder = tmp_path / "tests/cli"  # where --modes=rest repeats nothing
    folder.mkdir(parents=True)
    (folder / "test_cases.py").write_text(source)
    (tmp_path / "pytest.ini").touch()
    some, rest, every = (collected(tmp_path, modes) for modes in ("some", "rest", "all"))
    default = velocity.Config("data").storage_mode.value
    assert functions(case for case in some if default in case) == functions(every)
    assert rest == every - some
    assert len(some) < len(rest)
