"""What `help` shows: it begins with how to use a thing, and its examples are right."""

from __future__ import annotations

import doctest
import importlib
import pydoc

import pytest

import velocity


@pytest.mark.parametrize(
    "name", ["velocity", "velocity.py.api.collection", "velocity.py.schema.definition"]
)
def test_examples_are_right(name):
    module = importlib.import_module(name)
    result = doctest.testmod(module)
    assert result.attempted >= 1 and result.failed == 0


def test_help_begins_with_how_to_use_it():
    said = pydoc.render_doc(velocity, renderer=pydoc.plaintext).splitlines()
    assert any("velocity.open()" in line for line in said[:12])
    for name in ("velocity.Collection", "velocity.VelocityDB", "velocity.Config"):
        assert any(f"help({name})" in line for line in said[:45])
