"""velocity serve --http --http-write: the routes that show and operate a queue."""

import contextlib
import json
import subprocess
import sys
from http.client import HTTPConnection
from pathlib import Path
from urllib.parse import urlencode, urlsplit

import velocity


def ask(path, post=False, **fields):
    fields["queue"] = "emails"
    headers = {"Authorization": "Bearer sesame", "Content-Type": "application/json"}
    with contextlib.closing(HTTPConnection(page.hostname, page.port, timeout=60)) as connection:
        connection.request(
            *(
                ("POST", path, json.dumps(fields))
                if post
                else ("GET", f"{path}?{urlencode(fields)}", None)
            ),
            headers,
        )
        answer = connection.getresponse()
        assert answer.status == 200, (path, answer.status, answer.read(200))
        return json.load(answer)


with velocity.open("data", storage_mode="persistent") as db:
    emails = db.queue("emails", lease=600)
    dead, first, second = emails.put_many(range(3), topic="mail")
    assert emails.claim().fail("no")
    emails.schedule("daily", 1, every=86400)
Path("token").write_text("sesame\n")
command = [
    sys.executable,
    "-m",
    "velocity",
    "serve",
    "-d",
    "data",
    "--listen",
    "127.0.0.1:0",
    "--http",
    "127.0.0.1:0",
    "--http-token",
    "token",
    "--http-write",
    "--json",
]
with subprocess.Popen(
    command, stdout=subprocess.PIPE, stderr=subprocess.DEVNULL, text=True
) as server:
    try:
        page = urlsplit(json.loads(server.stdout.readline())["page"])
        assert (
            ask("/queue")
            and ask("/queue/job", id=dead)["state"] == "dead"
            and ask("/queue/schedules")["count"] == 1
        )
        one = ask("/queue/jobs", state="ready", limit=1)
        assert [
            job["id"]
            for job in one["jobs"] + ask("/queue/jobs", state="ready", after=one["next"])["jobs"]
        ] == [first, second]
        assert ask("/queue/cancel", True, state="ready", limit=10, topic="mail")["changed"] == 2
        assert (
            ask("/queue/retry", True, state="dead", ids=[dead, first]).items()
            >= {"changed": 1, "skipped": 1}.items()
        )
        assert "paused" in ask("/queue/pause", True, topics=["mail", "other"]) and "paused" in ask(
            "/queue/resume", True, topics=["other"]
        )
    finally:
        server.terminate()
with velocity.open("data") as db:
    assert [job.id for job in db.queue("emails").list("ready")] == [dead] and db.queue(
        "emails"
    ).paused_topics() == ["mail"]
