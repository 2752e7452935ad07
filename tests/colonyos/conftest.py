"""Fixtures for the adapter tests."""

from contextlib import ExitStack
from functools import cache

import pytest

from support.backends import EMBEDDED
from support.colonyos.records import empty
from support.store import Store
from velocity import Config
from velocity.py.colonyos.adapter import ColonyOSAdapter


@pytest.fixture(scope="session")
def reused_adapter(tmp_path_factory):
    """A function that returns an open adapter on the same database of a backend to every test."""
    adapters = {}

    @cache
    def database(backend):
        store = Store(backend.modes[0], tmp_path_factory.mktemp("colonyos") / "data", backend)
        stores.callback(store.finish)
        return store.open()

    def of(backend):
        if backend not in adapters or adapters[backend]._open is None:
            adapters[backend] = ColonyOSAdapter(database(backend))
        return adapters[backend]

    with ExitStack() as stores:
        yield of


@pytest.fixture
def adapter(request, backend):
    """An adapter on an empty database, which is in memory unless --backend selects another."""
    if "unique_indexes" in backend.lacks:
        pytest.skip(f"{backend.name} lacks unique_indexes")
    if backend is EMBEDDED:
        with ColonyOSAdapter(Config(storage_mode="memory-only")) as adapter:
            yield adapter
    elif backend.has_engine:
        with ColonyOSAdapter(request.getfixturevalue("scratch").open()) as adapter:
            yield adapter
    else:  # creating the collections takes seconds
        adapter = request.getfixturevalue("reused_adapter")(backend)
        empty(adapter)
        yield adapter


@pytest.fixture
def scaled(backend):
    """A function that reduces the size of a stress test where each call takes milliseconds."""
    return lambda size: size if backend.has_engine else max(3, size // 10)
