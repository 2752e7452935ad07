"""What a short program imports. Each further module delays every start."""

import subprocess
import sys

import pytest

import velocity
from support.waiting import DEADLINE

FIRST_USE = """
import sys, typing, copy, dataclasses, inspect, logging, math
before = set(sys.modules)
import velocity
with velocity.open(*sys.argv[1:]) as db:
    users = db.create_collection("users")
    users.put("a", {})
    users["a"]
print(*set(sys.modules) - before)
"""
STANDARD = {"__future__", "_datetime", "atexit", "datetime", "errno", "importlib"}
DEFERRED = (
    "velocity.py.backup",
    "velocity.py.config.access",
    "velocity.py.config.cluster",
    "velocity.py.embedded.planner",
    "velocity.py.embedded.search",
    "velocity.py.language.expressions",
    "velocity.py.language.operators",
    "velocity.py.records.results",
    "velocity.py.schema",
    "velocity.py.server",
    "velocity.py.wire",
)


def output_of(program, *arguments):
    command = [sys.executable, "-c", program, *arguments]
    return subprocess.check_output(command, text=True, timeout=DEADLINE)


@pytest.mark.parametrize("on_disk", [False, True])
def test_put_and_get_import_only_what_they_need(tmp_path, on_disk):
    modules = output_of(FIRST_USE, *[str(tmp_path)] * on_disk).split()
    assert "velocity._core.engine" in modules
    assert [name for name in modules if name.startswith(DEFERRED)] == []
    packages = {name.partition(".")[0] for name in modules if "cython" not in name}
    assert packages - STANDARD == {"velocity"}


def test_public_names_are_listed_before_their_first_use():
    assert set(velocity.__all__) <= set(output_of("import velocity; print(*dir(velocity))").split())
