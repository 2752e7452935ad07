"""A sample of tests/api on databases that are served and shared; `make handles` runs all of it."""

from __future__ import annotations

import importlib

import pytest

from support.served import NOT_SERVED
from support.store import Store

SAMPLE = ("test_documents_verbs",)

for module in SAMPLE:
    for name, each in vars(importlib.import_module(f"conformance.documents.{module}")).items():
        is_test = name.startswith("test_") and not any(
            part in f"{module}.py::{name}" for part in NOT_SERVED
        )
        if is_test or type(each).__name__ == "FixtureFunctionDefinition":
            assert globals().setdefault(name, each) is each, f"two are called {name}"


@pytest.fixture(autouse=True, params=["served", "shared"])
def handles(request, monkeypatch):
    monkeypatch.setattr(Store, "handles", request.param)


@pytest.fixture
def mode():
    return "memory-first"
