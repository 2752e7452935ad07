"""Each layer of the core includes and calls only lower layers."""

import re
from pathlib import Path

import pytest

CORE = Path(__file__).parents[2] / "velocity" / "_core"
LAYERS = (
    "platform",
    "base",
    "heap",
    "value",
    "python",
    "eval",
    "log",
    "runs",
    "db",
    "keydir",
    "snapshot",
    "scan",
    "index",
    "write",
    "query",
    "queue",
    "ddl",
    "backup",
    "replay",
    "checkpoint",
    "compaction",
    "lifecycle",
    "follow",
    "serve",
)
NOT_CODE = re.compile(r'/\*.*?\*/|"(?:\\.|[^"\\\n])*"', re.DOTALL)
# At the beginning of a line: a function that other files may call, and one that they may not.
SHARED = re.compile(
    r"^(?!static|typedef|VEL_INLINE)[a-z][\w *]*[ *](\w+)\([^;{}]*\)\s*\{", re.MULTILINE
)
OWN = re.compile(r"^(?:static|VEL_INLINE)[^;{}()=]*[ *](\w+)\(", re.MULTILINE)


def layer_of(path):
    return path.relative_to(CORE).parts[0]


@pytest.fixture(scope="module")
def code():
    """Each file's text without comments and strings."""
    return {path: NOT_CODE.sub("", path.read_text()) for path in sorted(CORE.glob("*/**/*.[ch]"))}


@pytest.fixture(scope="module")
def homes(code):
    """The layer in which each shared function is defined."""
    return {
        name: layer_of(path)
        for path, text in code.items()
        if path.suffix == ".c"
        for name in SHARED.findall(text)
    }


def test_layers_match_the_build(code):
    assert {layer_of(path) for path in code} == set(LAYERS)
    setup = (CORE.parents[1] / "setup.py").read_text()
    listed = re.search(r"^LAYERS = \((.*?)\)", setup, re.MULTILINE | re.DOTALL)[1]
    assert tuple(re.findall(r'"(\w+)"', listed)) == LAYERS


@pytest.mark.parametrize("layer", LAYERS)
def test_layer_includes_only_lower_layers(layer):
    for path in (CORE / layer).rglob("*.[ch]"):
        for name in re.findall(r'^\s*#\s*include "(\w+)/', path.read_text(), re.MULTILINE):
            assert name not in LAYERS or LAYERS.index(name) <= LAYERS.index(layer), (
                f"{path.name}: {name}"
            )


@pytest.mark.parametrize("layer", LAYERS)
def test_layer_calls_only_lower_layers(layer, code, homes):
    assert {"btree_insert", "engine_read", "engine_apply", "engine_open"} <= set(homes)
    later = {name for name, home in homes.items() if LAYERS.index(home) > LAYERS.index(layer)}
    for path, text in code.items():
        if layer_of(path) == layer:
            called = set(re.findall(r"\b(\w+)\b", text)) - set(OWN.findall(text))
            assert not called & later, f"{path.name}: {called & later}"
