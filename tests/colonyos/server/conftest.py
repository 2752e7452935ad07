"""Fixtures for the tests of the ColonyOS server."""

from importlib.util import find_spec

import pytest

from support.backends import EMBEDDED
from velocity.py.tools.cli.colonyos.serving import PACKAGES

# They have no wheels for the newest Pythons.
if not all(map(find_spec, PACKAGES)):
    collect_ignore_glob = ["test_*.py"]


@pytest.fixture(autouse=True)
def _no_proxy(monkeypatch):
    """requests and websocket-client would otherwise use a proxy of the environment."""
    monkeypatch.setenv("no_proxy", "127.0.0.1")


@pytest.fixture
def backend(backend):
    if backend is not EMBEDDED:
        pytest.skip("the server opens its own data directory")
    return backend


@pytest.fixture
def site(adapter):
    from support.colonyos.sites import open_site

    with open_site(adapter) as site:
        yield site
