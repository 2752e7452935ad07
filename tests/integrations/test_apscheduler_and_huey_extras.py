"""Without its framework, each of these backends raises an ImportError that names the extra."""

import importlib
import sys

import pytest


@pytest.mark.parametrize("name", ["apscheduler", "huey"])
def test_the_error_names_the_extra(monkeypatch, name):
    monkeypatch.setitem(sys.modules, name, None)
    monkeypatch.delitem(sys.modules, f"velocity.{name}", raising=False)
    with pytest.raises(ImportError, match=rf'pip install "\.\[{name}\]"'):
        importlib.import_module(f"velocity.{name}")
