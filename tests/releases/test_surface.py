"""Every released name, parameter, default, command and flag is still available."""

import json
import os
import subprocess
import sys
from pathlib import Path

import pytest

import velocity
from support.releases.surface import recorded_surface
from support.releases.surface_changes import breaking_changes, signature_changes
from support.releases.surface_signatures import signature
from support.waiting import DEADLINE

BREAK_THE_API = """
import velocity
velocity.__all__.remove("restore")
velocity.Schema.add_field = property()
del velocity.Schema.__len__
"""


def current_surface(setup=""):
    """Read the surface in a child process, which first runs the code `setup`."""
    folders = [Path(__file__).parents[1], Path(velocity.__file__).parents[1]]
    done = subprocess.run(
        [sys.executable, "-c", f"{setup}\nfrom support.releases.surface import main\nmain()"],
        cwd=Path(__file__).parent,
        env=os.environ | {"PYTHONPATH": os.pathsep.join(map(str, folders))},
        capture_output=True,
        text=True,
        timeout=DEADLINE,
    )
    assert done.returncode == 0, done.stderr
    return json.loads(done.stdout)


@pytest.mark.slow
def test_the_released_surface_is_intact():
    current = current_surface()
    changes = list(breaking_changes(recorded_surface(), current))
    assert not changes, "\n".join(changes)
    if current["skipped"]:
        pytest.skip(f"not installed: {', '.join(current['skipped'].values())}")


@pytest.mark.slow
def test_the_check_finds_a_broken_api():
    assert set(breaking_changes(recorded_surface(), current_surface(BREAK_THE_API))) == {
        "velocity.restore: removed",
        "velocity.Schema.add_field: became another kind of member",
        "velocity.Schema.__len__: removed",
    }


@pytest.mark.parametrize(
    ("old", "new", "changes"),
    [
        (lambda a: 0, lambda a=1, b=2: 0, []),
        (lambda a, /: 0, lambda b: 0, []),
        (lambda *, a: 0, lambda **options: 0, []),
        (lambda a: 0, lambda b=1, a=1: 0, ["f(a): moved or removed"]),
        (lambda a: 0, lambda *, a: 0, ["f(a): moved or removed"]),
        (lambda a: 0, lambda a, /: 0, ["f(a): became positional-only"]),
        (lambda a: 0, lambda a, b: 0, ["f(b): added without a default"]),
        (lambda a=1: 0, lambda a: 0, ["f(a): became required"]),
        (lambda a=1: 0, lambda a=2: 0, ["f(a): the default changed from 1 to 2"]),
        (lambda *a, b: 0, lambda: 0, ["f(a): removed", "f(b): removed"]),
    ],
)
def test_the_comparison_of_signatures(old, new, changes):
    assert list(signature_changes("f", signature(old), signature(new))) == changes


@pytest.mark.parametrize(
    ("path", "value", "change"),
    [
        ("names/velocity.BackupError/is", ["Exception"], "lost the base class ValueError"),
        ("names/velocity.BackupReport/match", [], "__match_args__ changed"),
        ("names/velocity.FieldType/values/INT", "integer", "lost the value 'int'"),
        ("names/velocity.Schema/call", [], "Schema(name): moved or removed"),
        ("names/velocity.backend.StorageBackend/abstract", ["new"], "new: became abstract"),
        ("names/velocity.open", {"value": "1"}, "became another kind of object"),
        ("names/velocity.open/function", None, "the signature is unavailable"),
        ("commands", {}, "velocity get: removed"),
        ("commands/get/arguments", [9, 9, []], "the arguments changed"),
        ("commands/get/flags", {}, "--json: removed"),
        ("commands/get/flags/--json", [True, [], []], "requires a value"),
        ("commands/get/required", ["--json"], "became required"),
        ("commands/export/flags/--format", [True, ["json"], []], "lost the choices"),
        ("commands/simulate/flags/--steps", [True, [], ["1"]], "the default changed"),
    ],
)
def test_the_comparison_finds_a_changed_entry(path, value, change):
    entry = changed = recorded_surface()
    *parents, key = path.split("/")
    for parent in parents:
        entry = entry[parent]
    entry[key] = value
    assert change in "\n".join(breaking_changes(recorded_surface(), changed))
