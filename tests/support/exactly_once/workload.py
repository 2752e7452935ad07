"""What each worker does, as a plain process or inside a web server.

Every operation has a unique token and two lines in the journal: "begin KIND TOKEN", and then
"ok TOKEN RESULT", "unknown TOKEN", "not-applied TOKEN" or "error TOKEN TEXT".
"""

import os
import signal
import sys
import threading
import uuid
from pathlib import Path

import velocity

ROOT = Path(os.environ.get("EXACTLY_ONCE_ROOT", "."))
MODE = os.environ.get("EXACTLY_ONCE_MODE", "memory-first")
TIMEOUT = 120  # seconds: no pause or failover of a test takes that long


def increment(db, token):
    db["counters"].update("all", {"$inc": {"n": 1}})


def put(db, token):
    """The fast path serves these two calls, through shared memory."""
    version = db["puts"].put(token, {"token": token})
    assert (version, db["puts"][token]["token"]) == (1, token)


def claim(db, token):
    job = db["jobs"].find_one_and_update({"state": "waiting"}, {"state": "taken", "by": token})
    assert job["by"] == token
    return job.id


def book(db, token):
    """Take the next seat. Only the check of the count at the commit keeps seats unique."""
    with db.transaction() as tx:
        tx.insert("bookings", token, {"seat": tx.count("bookings")})


def journal(*words):
    descriptor = os.open(ROOT / "journal", os.O_WRONLY | os.O_APPEND)
    os.write(descriptor, " ".join(map(str, words)).encode() + b"\n")
    os.close(descriptor)


def run_each_operation(db):
    for operation in (increment, put, claim, book):
        token = f"{os.getpid()}-{uuid.uuid4().hex}"
        journal("begin", operation.__name__, token)
        try:
            result = operation(db, token)
        except velocity.ConflictError:
            journal("not-applied", token)
        except Exception as error:
            unknown = isinstance(error, velocity.UnavailableError) and error.outcome == "unknown"
            journal("unknown" if unknown else "error", token, repr(error))
        else:
            journal("ok", token, result)


def open_shared():
    return velocity.open(ROOT / "data", share=True, storage_mode=MODE, timeout=TIMEOUT)


def main():
    """Work in two threads. SIGUSR1: close the database and open it again. SIGTERM: exit without
    closing it."""
    signals = {signal.SIGUSR1, signal.SIGTERM}
    signal.pthread_sigmask(signal.SIG_BLOCK, signals)

    def work(db, stop):
        while not stop.is_set():
            run_each_operation(db)

    while True:
        db, stop = open_shared(), threading.Event()
        threads = [threading.Thread(target=work, args=(db, stop)) for _ in range(2)]
        for thread in threads:
            thread.start()
        received = signal.sigwait(signals)
        stop.set()
        for thread in threads:
            thread.join(TIMEOUT)
        if received == signal.SIGTERM:
            sys.exit()
        db.close()


if __name__ == "__main__":
    main()
