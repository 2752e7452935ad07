"""velocity serve --http: the routes that programs request, and token authentication."""

import json
import subprocess
import sys
from http.client import HTTPConnection
from importlib.util import find_spec
from pathlib import Path
from urllib.parse import urlencode, urlsplit

import velocity


def get(path, status=200, token="sesame", **asked):
    connection = HTTPConnection(page.hostname, page.port, timeout=60)
    connection.request(
        "GET",
        f"{path}?{urlencode(asked)}",
        headers={"Authorization": f"Bearer {token}"} if token else {},
    )
    answer = connection.getresponse()
    body = answer.read().decode()
    connection.close()
    assert answer.status == status, (path, answer.status, body[:200])
    return (
        json.loads(body)
        if answer.getheader("Content-Type").startswith("application/json")
        else body
    )


with velocity.open("data", storage_mode="persistent") as db:
    users = db.create_collection("users", {"fields": {"age": "int"}})
    users.create_index("age")
    users.put_many((f"u{n}", {"age": n}) for n in range(5))
Path("token").write_text("sesame\n")
command = [
    sys.executable,
    "-m",
    "velocity",
    "serve",
    "--data-dir",
    "data",
    "--listen",
    "127.0.0.1:0",
    "--http",
    "127.0.0.1:0",
    "--http-token",
    "token",
    "--slow-query",
    "0",
    "--json",
]
with subprocess.Popen(
    command, stdout=subprocess.PIPE, stderr=subprocess.DEVNULL, text=True
) as server:
    try:
        ready = json.loads(server.stdout.readline())
        assert ready["ready"] is True and len(ready["addresses"]) == 1
        page = urlsplit(ready["page"])
        assert "<html" in get("/", token=None).lower()
        health = get("/health")
        assert health["ok"] is True and "disk" in health["checks"]
        assert (
            get("/stats")["documents"] == 5
            and get("/cluster") == []
            and {"count", "seconds", "times"} <= get("/calls")["get"].keys()
        )
        [users] = get("/collections")
        assert (
            users["name"],
            users["documents"],
            users["consistency"],
            list(users["schema"]["fields"]),
        ) == ("users", 5, "local", ["age"])
        assert (
            users["indexes"][0].items()
            >= {"name": "age_1", "fields": ["age"], "unique": False}.items()
        )
        found = get(
            "/documents",
            collection="users",
            filter='{"age": {"$gt": 0}}',
            sort="-age",
            limit=2,
            offset=1,
        )
        assert (
            [(doc["id"], doc["version"], doc["fields"]) for doc in found["documents"]]
            == [("u3", 1, {"age": 3}), ("u2", 1, {"age": 2})]
            and found["more"]
            and found["plan"]
        )
        assert get("/slow-queries")[0]["collection"] == "users"
        assert "error" in get("/documents", 404, collection="nothing") and "error" in get(
            "/documents", 400, collection="users", filter="{"
        )
        get("/documents", 401, token=None, collection="users")
        get("/nothing", 404)
        if find_spec("prometheus_client"):
            assert "velocity_documents 5.0" in get("/metrics").splitlines()
        else:
            print("not checked, prometheus_client is not installed: /metrics")
    finally:
        server.terminate()
assert server.returncode == 0
