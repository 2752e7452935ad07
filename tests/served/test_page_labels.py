"""The text of the HTTP endpoints: suggestions."""

import json
from http.client import HTTPConnection
from urllib.parse import urlsplit

import pytest

import velocity
from support.waiting import DEADLINE
from velocity.py.tools.console.server import PageServer
from velocity.py.wire.addresses import address_of


@pytest.fixture
def page(tmp_path):
    """The web console of a read-only process, which has the health check replica_lag."""
    with velocity.open(tmp_path / "data", storage_mode="persistent") as owner:
        owner.create_collection("users").put("a", {"n": 1})
        with (
            velocity.open(tmp_path / "data", read_only=True) as reader,
            PageServer(reader, address_of("127.0.0.1:0")) as page,
        ):
            yield page


def get(page, path):
    url = urlsplit(page.url)
    connection = HTTPConnection(url.hostname, url.port, timeout=DEADLINE)
    try:
        connection.request("GET", path)
        response = connection.getresponse()
        return response.status, json.load(response)
    finally:
        connection.close()


def test_unknown_path(page):
    assert get(page, "/helth") == (
        404,
        {"error": "path '/helth' not found. Did you mean '/health'?"},
    )
    assert "Available paths: /, /health, " in get(page, "/zzz")[1]["error"]
