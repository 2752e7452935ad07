"""import and export of JSON, MessagePack and plain JSON Lines."""

import json
import re
import subprocess
import sys
from datetime import UTC, datetime

import velocity

FIELDS = {
    "n": 1,
    "f": float("inf"),
    "b": b"\0",
    "t": datetime(2024, 1, 2, tzinfo=UTC),
    "o": {"$bytes": "no"},
    "l": [1, {"x": None}],
}


def command(*words, code=0, text=None):
    run = subprocess.run(
        [sys.executable, "-m", "velocity", *words], capture_output=True, input=text
    )
    assert run.returncode == code, (words, run.returncode, run.stderr)
    return run.stdout if code == 0 else run.stderr.decode()


with velocity.open("data") as db:
    db.create_collection("users").put("u1", FIELDS, ttl=3600)
    db.create_collection("jobs").put_many((f"j{n}", {"n": n}) for n in range(5))

lines = [json.loads(line) for line in command("export", "-d", "data").splitlines()]
assert [line["collection"] for line in lines] == ["jobs"] * 5 + ["users"] and "expires" in lines[5]
assert lines[5]["fields"]["b"] == {"$bytes": "AA=="} and lines[5]["fields"]["t"] == {
    "$time": "2024-01-02T00:00:00+00:00"
}
assert len(command("export", "-d", "data", "jobs").splitlines()) == 5
command("export", "-d", "data", "-o", "all.jsonl")
formats = ["json"]
try:
    import msgpack  # noqa: F401
except ImportError:
    assert "msgpack" in command(
        "export", "-d", "data", "--format", "msgpack", "--output", "x", code=2
    )
else:
    formats.append("msgpack")
for format in formats:
    command("export", "-d", "data", "--output", "all", "--format", format)
    assert re.search(rb"\b6\b", command("import", "-d", format, "all", "--format", format))
    with velocity.open(format) as db:
        assert (
            db["users"]["u1"].fields == FIELDS
            and db["users"]["u1"].expires is not None
            and len(db["jobs"]) == 5
        )

documents = b'{"name": "ann", "n": 1}\n\n{"name": "bob", "n": 2}\n'
command("import", "-d", "named", "--collection", "people", "--id-field", "name", text=documents)
command("import", "-d", "named", "-c", "made", "--auto-id", "-", text=documents)
command("import", "-d", "named", "-c", "lines", text=b'{"id": "x", "fields": {}}\n')
with velocity.open("named") as db:
    assert (
        db["people"]["bob"].fields == {"name": "bob", "n": 2}
        and len(db["made"]) == 2
        and len(db["lines"]) == 1
    )
said = command(
    "import",
    "-d",
    "named",
    "-c",
    "people",
    "--id-field",
    "name",
    text=b'{"name": "eve"}\n{"name": 5}\n',
    code=2,
)
assert "line 2" in said and re.search(r"(?i)\b(1|one)\b", said)
