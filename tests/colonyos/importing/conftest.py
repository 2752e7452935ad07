"""A real PostgreSQL server, and a copy of a ColonyOS site in it for each test."""

import pytest

from support.backends import EMBEDDED
from support.colonyos.postgres import Database, server_with_site


@pytest.fixture
def backend(backend):
    if backend is not EMBEDDED:
        pytest.skip("the import writes to its own data directory")
    return backend


@pytest.fixture(scope="session")
def maintenance():
    """The default database of a server whose template for new databases holds the site."""
    with server_with_site() as database:
        yield database


@pytest.fixture
def postgres(maintenance):
    """A new database that holds the site."""
    maintenance.execute("CREATE DATABASE site")
    yield Database(maintenance.sockets, "site")
    maintenance.execute("DROP DATABASE site WITH (FORCE)")
