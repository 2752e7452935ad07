"""One application for each framework, and what they have in common."""

import os
import time

from velocity.py.integrations.databases import database

DIRECTORY, URL = os.environ["SITE_DIRECTORY"], os.environ["SITE_URL"]
LEASE, KEEP = 10, 20  # seconds of a lease, and for which a result is kept
PAYLOAD = 16_384  # characters, so that a leak of tasks shows in memory and on disk
DURATION = 0.2  # seconds of a task, so that kills interrupt some


def record(journal, number):
    with open(f"{DIRECTORY}/{journal}", "a") as file:
        file.write(f"{number}\n")


def perform(number, payload):
    assert len(payload) == PAYLOAD
    record("started", number)
    time.sleep(DURATION)
    record("finished", number)


def serving(enqueue):
    """Return a WSGI application: /NUMBER enqueues a task, and /owner returns the owner's pid."""

    def application(environ, start_response):
        if (path := environ["PATH_INFO"][1:]) == "owner":
            reply = database(URL).owner
        else:
            enqueue(reply := int(path), os.urandom(PAYLOAD // 2).hex())
        start_response("200 OK", [("Content-Length", str(len(str(reply))))])
        return [str(reply).encode()]

    return application
