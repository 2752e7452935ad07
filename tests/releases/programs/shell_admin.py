"""Administrative commands and health probes on a server, checked by their JSON and exit codes."""

import json
import os
import subprocess
import sys
from http.client import HTTPConnection
from urllib.parse import urlsplit

import velocity

VELOCITY = [sys.executable, "-m", "velocity"]
os.environ.pop("VELOCITY_CONNECT", None)


def command(
    *words,
    code=0,
    output=True,
    place=("--connect", "velocity://?socket=data/velocity.sock", "--timeout", "60"),
):
    run = subprocess.run(
        [*VELOCITY, *words, *place, *(["--json"] if output else [])], capture_output=True, text=True
    )
    assert run.returncode == code, (words, run.returncode, run.stderr)
    return [json.loads(line) for line in run.stdout.splitlines() if output]


def get(path):
    connection = HTTPConnection(page.hostname, page.port, timeout=60)
    connection.request("GET", path)
    answer = connection.getresponse()
    assert answer.status == 200, (path, answer.status)
    return answer.read()


with velocity.open("data", storage_mode="persistent") as db:
    db.create_collection("users").put_many({"ada": {"age": 36}, "bob": {"age": 12}})
    db.queue("mail").put({"to": "ada"}, id="j1", topic="welcome")
    db.queue("mail").claim(lease=600).fail("refused")
serve = [
    *VELOCITY,
    "serve",
    "-d",
    "data",
    "--listen",
    "127.0.0.1:0",
    "--http",
    "127.0.0.1:0",
    "--query-timeout",
    "60",
    "--query-memory",
    "1GB",
    "--json",
]
with subprocess.Popen(serve, stdout=subprocess.PIPE, stderr=subprocess.DEVNULL) as server:
    try:
        page = urlsplit(json.loads(server.stdout.readline())["page"])
        get("/livez"), get("/readyz")
        assert json.loads(get("/queues"))[0]["dead"] == 1
        command(
            "index",
            "create",
            "users",
            '{"age": -1}',
            "--unique",
            "--where",
            '{"age": {"$gte": 18}}',
            "--name",
            "adults",
        )
        assert command("update", "users", "ada", '{"$inc": {"age": 1}}')[0]["version"] == 2
        [change] = command("watch", "users", '{"age": 37}', "--since", "0", "--limit", "1")
        assert (
            change.items()
            >= {"kind": "update", "id": "ada", "version": 2, "fields": {"age": 37}}.items()
            and {"sequence", "resume"} <= change.keys()
        )
        command("rename", "users", "people", output=False)
        assert (
            command("queue", "dead", "mail", "--topic", "welcome")[0].items()
            >= {"id": "j1", "error": "refused", "body": {"to": "ada"}}.items()
        )
        command("queue", "revive", "mail", "j1", "missing", code=1, output=False)
        assert (
            command("copy", "data", "copy", "-c", "people", "-c", "mail", place=())[0]["documents"]
            == 3
        )
    finally:
        server.terminate()
copy = "-d", "copy"
assert command("queue", place=copy)[0].items() >= {"ready": 1, "dead": 0}.items()
assert (
    command("index", "list", "people", place=copy)[0].items()
    >= {"name": "adults", "fields": ["-age"], "unique": True}.items()
)
assert command("aggregate", "people", '[{"$count": "n"}]', place=copy) == [{"n": 2}]
assert command("token", "read-only", "-c", "people", place=())[0]["token"]
