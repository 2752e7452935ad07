"""A database that is served on a Unix socket, and the time limit of the web console."""

import pytest

import velocity
from support.browser import Browser
from support.waiting import DEADLINE
from velocity.py.client import connection
from velocity.py.tools.console import queries


@pytest.fixture(autouse=True)
def patient_console(monkeypatch):
    """A query of the web console must not time out because the machine stalls."""
    monkeypatch.setattr(queries, "SECONDS_MAX", DEADLINE)


@pytest.fixture
def served(tmp_path):
    """The address of a database that is served, and the database itself."""
    address = f"unix:{tmp_path}/velocity.sock"
    with velocity.open(tmp_path / "data") as db:
        server = velocity.serve(db, address)
        yield address, db
        server.close()


@pytest.fixture
def late_probes(monkeypatch):
    """A client waits for a reply without probing the server."""
    monkeypatch.setattr(connection, "SILENCE", DEADLINE)


@pytest.fixture(scope="module")
def chromium(tmp_path_factory):
    with Browser(tmp_path_factory.mktemp("chromium")) as browser:
        yield browser


@pytest.fixture
def browser(chromium):
    chromium.show(1200, 900)
    yield chromium
    chromium.open("about:blank")
    problems, chromium.problems = chromium.problems, []
    assert problems == []
