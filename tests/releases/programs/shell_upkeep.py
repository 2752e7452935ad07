"""The commands status, stats, compact, verify, bench and demo."""

import json
import subprocess
import sys

import velocity


def command(*words, code=0):
    run = subprocess.run([sys.executable, "-m", "velocity", *words], capture_output=True, text=True)
    assert run.returncode == code, (words, run.returncode, run.stdout, run.stderr)
    return run.stdout


db = velocity.open("data", storage_mode="persistent")
db.create_collection("users").put_many((f"u{n}", {"n": n}) for n in range(1000))
db["users"].put_many((f"u{n}", {"n": n}) for n in range(1000))
assert command("status", "-d", "data").startswith("in use")
db.close()
status = command("status", "-d", "data", "--storage-mode", "memory-first")
assert status.startswith("ok") and "1000" in status.replace(",", "")
assert json.loads(command("stats", "-d", "data", "--json"))[
    "documents"
] == 1000 and "documents" in command("stats", "-d", "data")
assert command("compact", "-d", "data")
assert command("verify", "-d", "data").startswith("ok: ")
command("verify", "-d", "nothing", code=2)
assert "compare-and-swap" in command("bench", "--documents", "500", "--mode", "memory-only")
assert "compare-and-swap" in command(
    "bench", "--documents", "50", "--mode", "persistent", "--sync-writes"
)
command("demo", "--jobs", "400", "--workers", "2", "--mode", "persistent", "--keep", "kept")
assert command("verify", "-d", "kept").startswith("ok: ")
with open("trace.swf", "w") as file:
    file.write(
        "; a trace\n"
        + "".join(f"{n} {n} 0 10 1 -1 -1 1 20 -1 1 1 1 1 1 1 -1 -1\n" for n in range(1, 201))
    )
command("demo", "--trace", "trace.swf")
