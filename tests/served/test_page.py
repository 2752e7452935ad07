"""The server of `velocity serve --http`: its endpoints and access control."""

import http.client
import json
import logging
import os
from urllib.parse import urlencode, urlsplit

import pytest

import velocity
from support.console import TOKEN, console, request
from support.waiting import DEADLINE
from velocity.py.tools.cli import main
from velocity.py.tools.console import queries
from velocity.py.tools.console.routes import ROUTES
from velocity.py.tools.console.server import PageServer
from velocity.py.wire.addresses import address_of

HOSTILE = "<img src=x onerror=\"document.title='caught'\">"


@pytest.fixture(scope="module")
def db():
    with velocity.open(slow_query=0) as db:
        users = db.create_collection("users")
        users.create_index("n")
        users.put_many((f"u{n:03}", {"n": n, "name": HOSTILE}) for n in range(300))
        users.find({"<b>bold</b>": 1})
        db.create_collection("empty")
        yield db


@pytest.fixture(scope="module")
def page(db):
    with console(db) as page:
        yield page


def http_request(page, path, method="GET", **headers):
    """Return the status, headers and body of the response."""
    at, headers = urlsplit(page.url), {"Authorization": f"Bearer {TOKEN}"} | headers
    connection = http.client.HTTPConnection(at.hostname, at.port, timeout=DEADLINE)
    try:
        connection.request(
            method, path, headers={name.replace("_", "-"): text for name, text in headers.items()}
        )
        reply = connection.getresponse()
        return reply.status, reply.headers, reply.read()
    finally:
        connection.close()


def data(page, path, **values):
    status, headers, body = http_request(page, f"{path}?{urlencode(values)}")
    assert headers["Content-Type"].startswith("application/json")
    return status, json.loads(body)


def test_health_and_counters(page, db):
    assert data(page, "/health") == (200, {"ok": True, "checks": db.health().checks})
    assert data(page, "/stats")[1]["documents"] == 300
    assert [each["name"] for each in data(page, "/collections")[1]] == ["empty", "users"]


def test_metrics(page):
    pytest.importorskip("prometheus_client")
    status, _, body = http_request(page, "/metrics")
    assert status == 200 and b"velocity_documents 300.0" in body


def test_calls_slow_queries_and_the_cluster(page, db):
    before = data(page, "/calls")[1]["get"]["count"]
    db["users"].get("u001")
    assert data(page, "/calls")[1]["get"]["count"] == before + 1
    assert data(page, "/cluster") == (200, [])
    (slow,) = [each for each in data(page, "/slow-queries")[1] if "<b>bold" in each["query"]]
    assert (slow["collection"], slow["call"]) == (
        "users",
        "find",
    ) and "full collection scan" in slow["plan"]


def test_documents(page):
    _, first = data(page, "/documents", collection="users", limit=2)
    assert [each["id"] for each in first["documents"]] == ["u000", "u001"] and first["more"]
    _, found = data(
        page, "/documents", collection="users", filter='{"n": {"$gt": 290}}', sort="-n", offset=8
    )
    assert [each["fields"]["n"] for each in found["documents"]] == [291]
    assert not found["more"] and found["plan"]["index"] == ["n_1"]
    assert data(page, "/documents", collection="users", limit=10**8)[1]["more"]
    assert data(page, "/documents", collection="empty")[1]["documents"] == []


@pytest.mark.parametrize(
    ("values", "status", "message"),
    [
        ({"collection": "none"}, 404, "collection 'none' does not exist"),
        ({}, 400, "collection name must be"),
        ({"collection": "users", "filter": "{n"}, 400, "invalid JSON"),
        ({"collection": "users", "filter": '{"$near": 1}'}, 400, "$near"),
        (
            {"collection": "users", "limit": "-1"},
            400,
            "limit must be an integer from 0 to 999999999, got '-1'",
        ),
        ({"collection": "users", "offset": "9" * 30}, 400, "offset"),
    ],
)
def test_invalid_document_request_returns_an_error(page, values, status, message):
    actual_status, body = data(page, "/documents", **values)
    assert actual_status == status and message in body["error"]


def test_a_slow_query_of_the_console_is_logged(page):
    data(page, "/documents", collection="users", filter='{"n": {"$lte": 4711}}')
    assert data(page, "/slow-queries")[1][0]["query"] == "{'n': {'$lte': ?}}"


def test_count(page):
    assert data(page, "/count", collection="users") == (200, {"count": 300})
    assert data(page, "/count", collection="users", filter='{"n": {"$lt": 7}}')[1] == {"count": 7}


def test_info(page):
    info = data(page, "/info")[1]
    assert (info["name"], info["mode"]) == ("In-memory database", "memory-only")
    assert (info["version"], info["pid"]) == (velocity.__version__, os.getpid())
    assert info["uptime"] > 0 and info["error"] is None


@pytest.mark.parametrize("path", ["/documents", "/count"])
def test_a_query_has_a_time_limit(page, monkeypatch, path):
    monkeypatch.setattr(queries, "SECONDS_MAX", 1e-9)
    status, body = data(page, path, collection="users", filter='{"name": "none"}')
    assert status == 504 and "add an index" in body["error"]


def test_a_sort_has_a_memory_limit(page, monkeypatch):
    monkeypatch.setattr(queries, "MEMORY_MAX", 1000)
    assert data(page, "/documents", collection="users", sort="name,-n", offset=250)[0] == 422


def test_only_the_files_of_the_console_are_served(page):
    for path in ("/../server.py", "/static/page.js", "/%2e%2e/server.py"):
        assert http_request(page, path)[0] == 404


@pytest.mark.slow
@pytest.mark.parametrize("memory", [queries.MEMORY_MAX, 40_000_000])
def test_large_documents_limit_the_page_size(monkeypatch, memory):
    monkeypatch.setattr(queries, "MEMORY_MAX", memory)
    with velocity.open() as db, console(db) as page:
        db.create_collection("big").put_many((str(n), {"text": "x" * 3_000_000}) for n in range(20))
        _, found = data(page, "/documents", collection="big")
        assert len(found["documents"]) == 2 and found["more"]


def test_security_headers_and_allowed_methods(page):
    for path in ("/", "/page.js", "/stats", "/none"):
        _, headers, _ = http_request(page, path)
        assert "default-src 'none'" in headers["Content-Security-Policy"]
        assert headers["X-Content-Type-Options"] == "nosniff"
        assert headers["Access-Control-Allow-Origin"] is None
    assert http_request(page, "/", method="HEAD")[2] == b""
    assert http_request(page, "/stats", method="POST")[0] == 501


def test_cross_site_requests_are_rejected(page):
    status, _, body = http_request(page, "/stats", Host="evil.example:80")
    assert status == 403 and b"--http-token" in body
    assert (
        http_request(page, "/stats", Sec_Fetch_Site="cross-site", Sec_Fetch_Mode="no-cors")[0]
        == 403
    )
    assert http_request(page, "/", Sec_Fetch_Site="cross-site", Sec_Fetch_Mode="navigate")[0] == 200
    assert http_request(page, "/stats", Host="localhost:1")[0] == 200


def test_a_console_without_a_token_generates_one(db, caplog):
    caplog.set_level(logging.DEBUG, "velocity")
    address = address_of("127.0.0.1:0")
    with PageServer(db, address) as page, PageServer(db, address) as other:
        token = page.sign_in_url.removeprefix(f"{page.url}#token=")
        for path in ROUTES:
            is_public = path in ("/health", "/metrics")
            assert (http_request(page, path)[0] != 401) == is_public, path
        assert request(page.url, "collections", None)[0] == 401
        assert request(page.url, "collections", token)[0] == 200
        assert request(other.url, "collections", token)[0] == 401
        assert http_request(page, "/health", Host="other.example")[0] == 403
    assert token not in caplog.text


def test_token_is_required_for_data(db):
    with PageServer(db, address_of("127.0.0.1:0"), token="gehëim") as page:
        assert http_request(page, "/")[0] == 200 and page.sign_in_url == page.url
        assert http_request(page, "/metrics")[0] == 401
        status, headers, _ = http_request(page, "/stats")
        assert (status, headers["WWW-Authenticate"]) == (401, "Bearer")
        assert http_request(page, "/stats", Authorization="Bearer other")[0] == 401
        shown = "Bearer gehëim".encode().decode("latin-1")
        assert http_request(page, "/stats", Authorization=shown)[0] == 200


@pytest.mark.parametrize(
    ("arguments", "message"),
    [
        (["--http", "0.0.0.0:0"], "requires a TLS certificate, its key and a token"),
        (["--http", "unix:page"], "must be HOST:PORT, got the Unix socket unix:page"),
        (["--http", "8101"], "address must be HOST:PORT"),
        (["--http", "127.0.0.1:0", "--http-token", "none"], "No such file"),
        (["--http", "127.0.0.1:0", "--http-token", os.devnull], f"{os.devnull} is empty"),
        (["--http", "127.0.0.1:0", "--tls-cert", os.devnull, "--tls-key", os.devnull], os.devnull),
    ],
)
def test_invalid_http_options_are_rejected(arguments, message, tmp_path, monkeypatch, capsys):
    monkeypatch.chdir(tmp_path)
    assert main(["serve", "-d", "data", *arguments]) == 2
    out, err = capsys.readouterr()
    assert out == "" and err.count("\n") == 1 and message in err
