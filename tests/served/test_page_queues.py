"""The job queues in the web UI."""

from __future__ import annotations

import json
from contextlib import closing
from http.client import HTTPConnection
from urllib.parse import urlsplit

import velocity
from support.access import GRANTS
from support.queues import HOUR
from support.waiting import DEADLINE
from velocity.py.console.server import PageServer
from velocity.py.wire.addresses import address_of


def fill(db):
    queue = db.queue("jobs", lease=HOUR)
    queue.put_many(range(3))
    queue.claim().fail()
    db.queue("broken").jobs.put("x", {"state": "ready"})


def queues(page, token):
    with closing(HTTPConnection(urlsplit(page.url).netloc, timeout=DEADLINE)) as connection:
        connection.request("GET", "/queues", headers={"Authorization": f"Bearer {token}"})
        return json.load(connection.getresponse())


def test_the_endpoint_lists_the_queues_that_a_role_may_read():
    with velocity.open(access=GRANTS) as db, PageServer(db, address_of("127.0.0.1:0")) as page:
        db.create_collection("reports")
        assert queues(page, "read-only") == []
        fill(db)
        broken, jobs = queues(page, "read-only")
        assert broken == {"name": "broken", "error": "a document in the queue is not a valid job"}
        assert jobs.pop("oldest_age") > 0
        assert jobs == {"name": "jobs", "delayed": 0, "ready": 2, "held": 0, "done": 0, "dead": 1}
        assert [each["name"] for each in queues(page, "reporter")] == ["jobs"]
