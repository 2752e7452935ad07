"""find, count, query, collections, drop, top, shell and completion; --json."""

import json
import subprocess
import sys

import velocity


def command(*words, code=0, text=""):
    run = subprocess.run(
        [sys.executable, "-m", "velocity", *words], capture_output=True, text=True, input=text
    )
    assert run.returncode == code, (words, run.returncode, run.stderr)
    return run.stdout


def lines(*words, **settings):
    return [json.loads(line) for line in command(*words, "-d", "data", **settings).splitlines()]


with velocity.open("data") as db:
    db.create_collection("users").put_many(
        (f"u{n}", {"age": n, "city": "Oslo" if n else "Rome"}) for n in range(5)
    )
    db["users"].create_index("age")
    db.create_collection("old")

assert lines(
    "find",
    "users",
    '{"age": {"$gte": 1}}',
    "--sort",
    "-age,city",
    "--fields",
    "age",
    "--limit",
    "2",
    "--offset",
    "1",
) == [{"id": "u3", "fields": {"age": 3}}, {"id": "u2", "fields": {"age": 2}}]
assert [line["version"] for line in lines("find", "users", "--meta", "--json")] == [1] * 5
assert json.loads(command("find", "-d", "data", "users", '{"age": 1}', "--explain"))["index"] == [
    "age_1"
]
assert (
    lines("count", "users") == [5]
    and lines("count", "users", '{"city": "Rome"}', "--json")[0]["count"] == 1
)
assert lines("query", "users", '[{"$sortByCount": "$city"}]') == [
    {"_id": "Oslo", "count": 4},
    {"_id": "Rome", "count": 1},
]
assert lines("put", "users", "u0", "{}", "--json")[0]["version"] == 2
[status] = lines("status", "--json")
assert (status["ok"], status["in_use"], status["collections"], status["documents"]) == (
    True,
    None,
    2,
    5,
) and {"checks", "disk_usage"} <= status.keys()
assert (
    lines("verify", "--json")[0]["errors"] == []
    and lines("compact", "--json")[0]["given_back"] >= 0
)
command("drop", "-d", "data", "old", code=2)
command("drop", "-d", "data", "old", "--yes")
[users] = lines("collections", "--json")
assert (users["name"], users["documents"], users["schema"], users["indexes"][0]["name"]) == (
    "users",
    5,
    None,
    "age_1",
)
looks = lines("top", "--every", "0.01", "--count", "2", "--json")
assert (
    len(looks) == 2
    and looks[1]["collections"]["users"]["documents"] == 5
    and {"time", "ok", "memory", "disk", "rates"} <= looks[1].keys()
)
assert command(
    "shell", "-d", "data", text='collections\ncount users {"city": "Oslo"}\nexit\n'
).split() == ["users", "4"]
assert "velocity" in command("completion", "bash")
