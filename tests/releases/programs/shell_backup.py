"""The commands backup, restore, repair, export --schemas, and bench with custom settings."""

import json
import subprocess
import sys
from pathlib import Path

import velocity


def command(*words, code=0):
    run = subprocess.run([sys.executable, "-m", "velocity", *words], capture_output=True, text=True)
    assert run.returncode == code, (words, run.returncode, run.stderr)
    return json.loads(run.stdout) if "--json" in words else run.stdout


with velocity.open("shop", storage_mode="persistent") as db:
    users = db.create_collection("users", {"fields": {"age": "int"}}, consistency="quorum")
    users.create_index("-age", unique=True)
    users.put("ada", {"age": 36})
    assert (
        command("backup", "monday.vdb", "-d", "shop", "--json")["documents"] == 1
    )  # while it is open
    users.put("bob", {"age": 40})
report = command("backup", "tuesday.vdb", "--since", "monday.vdb", "-d", "shop", "--json")
assert (report["file"], report["changes"], report["size"]) == (
    "tuesday.vdb",
    1,
    Path("tuesday.vdb").stat().st_size,
)
assert command("verify", "-d", "tuesday.vdb").startswith("ok")
assert command("restore", "monday.vdb", "tuesday.vdb", "-d", "restored", "--json")["documents"] == 2
command("restore", "monday.vdb", "-d", "restored", code=2)
assert (
    command("repair", "shop", "repaired", "--json").items()
    >= {"ok": True, "documents": 2, "lost": []}.items()
)
command("export", "-d", "shop", "--schemas", "-o", "shop.jsonl.gz")
command("import", "-d", "imported", "shop.jsonl.gz")
for directory in "restored", "repaired", "imported":
    with velocity.open(directory) as db:
        users = db["users"]
        assert (
            list(users) == ["ada", "bob"]
            and users.consistency.value == "quorum"
            and users.schema["age"]
            and users.indexes[0].unique
        )

Path("settings.toml").write_text('storage_mode = "hybrid"\ncache_size = "8MB"\n')
Path("disk").mkdir()
bench = [
    "bench",
    "--documents",
    "100",
    "--config",
    "settings.toml",
    "--document",
    '{"name": "Ada"}',
    "--dir",
    "disk",
]
command(*bench, "--save", "before.json")
assert "compare-and-swap" in command(*bench, "--against", "before.json")
