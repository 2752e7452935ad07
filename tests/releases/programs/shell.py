"""The commands for single documents."""

import json
import os
import subprocess
import sys


def velocity(*words, code=0, text=None, **environment):
    run = subprocess.run(
        [sys.executable, "-m", "velocity", *words],
        capture_output=True,
        text=True,
        input=text,
        env={**os.environ, **environment},
    )
    assert run.returncode == code, (words, run.returncode, run.stderr)
    assert len(run.stderr.splitlines()) == (1 if code else 0), run.stderr
    return run.stdout


assert velocity("--version").startswith("velocity ")
assert (
    velocity("put", "-d", "data", "users", "user1", '{"name": "John Doe", "age": 30}').strip()
    == "1"
)
assert (
    velocity(
        "put",
        "--data-dir",
        "data",
        "--storage-mode",
        "hybrid",
        "users",
        "user2",
        "-",
        "--ttl",
        "3600",
        text='{"b": {"$bytes": "AAE="}}',
    ).strip()
    == "1"
)
assert json.loads(velocity("get", "-d", "data", "users", "user1")) == {
    "name": "John Doe",
    "age": 30,
}
meta = json.loads(velocity("get", "users", "user2", "--meta", VELOCITY_DATA_DIR="data"))
assert (
    meta["id"] == "user2" and meta["version"] == 1 and meta["fields"] == {"b": {"$bytes": "AAE="}}
)
assert {"created", "modified", "expires"} <= meta.keys() and "$time" in meta["created"]
lines = velocity("scan", "-d", "data", "users").splitlines()
assert [json.loads(line)["id"] for line in lines] == ["user1", "user2"] and json.loads(
    lines[0]
) == {"id": "user1", "fields": {"name": "John Doe", "age": 30}}
[line] = velocity(
    "scan", "-d", "data", "users", "--prefix", "user", "--limit", "1", "--reverse", "--meta"
).splitlines()
assert json.loads(line)["version"] == 1
[line] = velocity("scan", "-d", "data", "users", "--start", "user1", "--end", "user2").splitlines()
velocity("delete", "-d", "data", "users", "user1")
velocity("delete", "-d", "data", "users", "user1", code=1)
velocity("get", "-d", "data", "users", "user1", code=1)
for wrong in (
    ["get", "users", "x"],
    ["get", "-d", "nowhere", "users", "x"],
    ["put", "-d", "data", "users", "x", "{"],
    ["put", "-d", "data", "users", "x", "[]"],
    ["paint"],
    ["scan", "-d", "data", "users", "--limit", "x"],
    ["get", "-d", "data", "--storage-mode", "memory-only", "users", "x"],
):
    velocity(*wrong, code=2, VELOCITY_DATA_DIR="")
