"""Tests on real MongoDB servers. `make test-sharded` runs them."""

import pytest

import velocity
from support.mongodb import TIMEOUT, new_database, new_servers


@pytest.fixture
def url():
    """The URL of an empty database in the shared sharded cluster."""
    with new_database() as url:
        yield url


@pytest.fixture
def db(url):
    with velocity.connect(url, timeout=TIMEOUT) as db:
        yield db


@pytest.fixture
def other(url):
    """A second client of `db`."""
    with velocity.connect(url, timeout=TIMEOUT) as db:
        yield db


@pytest.fixture(scope="session")
def replica_set():
    """The address of a replica set of one member. Tests share it, and leave its settings alone."""
    with new_servers() as servers:
        [port] = servers.replica_set("rs")
        yield f"127.0.0.1:{port}"
