"""velocity worker and velocity queue, while a program shares the directory."""

import json
import subprocess
import sys
from pathlib import Path

import velocity

VELOCITY = [sys.executable, "-m", "velocity"]
Path("tasks.py").write_text("""
import velocity
emails = velocity.open("shop", share=True, timeout=60).queue("emails")
def divide(job):
    return 6 // job.body
""")


def command(action, *words):
    run = subprocess.run(
        [
            *VELOCITY,
            "queue",
            action,
            "--connect",
            "velocity://./shop?timeout=60",
            "--json",
            "emails",
            *words,
        ],
        capture_output=True,
        text=True,
    )
    assert run.returncode == 0, (action, run.returncode, run.stderr)
    return [json.loads(line) for line in run.stdout.splitlines()]


with velocity.open("shop", share=True) as db:
    emails = db.queue("emails")
    emails.configure(lease=600, max_attempts=1, keep=None)
    emails.schedule("daily", 1, every=86400)
    for id, body, topic in ("good", 2, "mail"), ("bad", 0, "mail"), ("other", 1, "other"):
        emails.put(body, id=id, topic=topic)
    with subprocess.Popen(
        [
            *VELOCITY,
            "worker",
            "tasks:divide",
            "--topic",
            "mail",
            "--concurrency",
            "2",
            "--grace",
            "60",
            "--log-level",
            "error",
        ],
        stderr=subprocess.DEVNULL,
    ) as worker:
        try:
            assert (
                emails.wait("good", timeout=120).result == 3
                and emails.wait("bad", timeout=60).state == "dead"
            )
        finally:
            worker.terminate()
    assert worker.returncode == 0

    [job] = command("jobs", "--state", "dead", "--topic", "mail", "--limit", "5")
    assert job.items() >= {"id": "bad", "topic": "mail", "state": "dead", "attempts": 1}.items()
    assert "ZeroDivisionError" in command("job", "bad")[0]["traceback"]
    assert (
        command("settings")[0]["max_attempts"] == 1
        and command("schedules")[0].items() >= {"name": "daily", "every": 86400}.items()
    )
    command("cancel", "--state", "ready", "--yes")
    command("retry", "--all")
    command("pause", "--topic", "mail")
    assert emails.claim() is None
    command("resume")
    assert [job.id for job in emails.claim_many(5)] == ["bad"]
