"""`velocity worker --processes` survives a crash, and commands take `-d` and `-c`."""

import json
import subprocess
import sys
import time
from pathlib import Path

import velocity

VELOCITY = [sys.executable, "-m", "velocity"]
APP = """
import os
import velocity

tasks = velocity.open("data", share=True).queue("tasks")


def handle(job):
    if job.body == "crash":
        os._exit(7)
    return job.body
"""


def run(*words):
    return subprocess.run([*VELOCITY, *words], check=True, capture_output=True, timeout=120).stdout


Path("app.py").write_text(APP)
with velocity.open("data", share=True) as db:
    db.create_collection("users").put("ada", {"age": 36})
    tasks = db.queue("tasks")
    tasks.configure(max_attempts=1, keep=3600)
    crash, healthy = tasks.put("crash"), tasks.put("healthy")
    command = [*VELOCITY, "worker", "app:handle", "--queue-from", "app:tasks", "--processes", "2"]
    with subprocess.Popen(command) as worker:
        try:
            end = time.monotonic() + 120
            while [tasks.get(id).state for id in (crash, healthy)] != ["dead", "done"]:
                assert time.monotonic() < end and worker.poll() is None
                time.sleep(0.05)
        finally:
            worker.terminate()
        assert worker.wait(120) == 0
    assert "7" in tasks.get(crash).error and tasks.get(healthy).result == "healthy"

assert int(run("count", "-d", "data", "-c", "users")) == 1
assert json.loads(run("get", "--data-dir", "data", "--collection", "users", "ada", "--json"))
run("verify", "-d", "data")
