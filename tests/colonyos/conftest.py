"""Fixtures for the adapter tests."""

from __future__ import annotations

from contextlib import ExitStack

import pytest

from support.backends import EMBEDDED
from support.store import Store
from velocity import Config
from velocity.py.colonyos.adapter import ColonyOSAdapter


@pytest.fixture(scope="session")
def reused_database(tmp_path_factory):
    """A function that returns the same database of a backend to every test."""
    opened = {}

    def of(backend):
        if backend not in opened:
            store = Store(backend.modes[0], tmp_path_factory.mktemp("colonyos") / "data", backend)
            stores.callback(store.finish)
            opened[backend] = ColonyOSAdapter(store.open()).db
        return opened[backend]

    with ExitStack() as stores:
        yield of


@pytest.fixture
def adapter(request, backend):
    """An adapter on an empty database, which is in memory unless --backend selects another."""
    if "unique_indexes" in backend.lacks:
        pytest.skip(f"{backend.name} lacks unique_indexes")
    if backend is EMBEDDED:
        database = Config(storage_mode="memory-only")
    elif backend.has_engine:
        database = request.getfixturevalue("scratch").open()
    else:  # creating the collections takes seconds
        database = request.getfixturevalue("reused_database")(backend)
    with ColonyOSAdapter(database) as adapter:
        if not backend.has_engine:
            adapter.drop()
            adapter.db["security"].delete("files")
        yield adapter
