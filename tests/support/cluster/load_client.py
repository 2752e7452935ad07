"""A client that writes and watches in threads, and records the outcomes. See load.py.

Usage: load_client.py NAME TLS_FILES_AS_JSON ADDRESS...

It also runs under the previous release, so it imports nothing from the tests. Each write has a unique
token. For each line on stdin, it prints a line once every thread has made progress. At the end of
stdin it prints its records as JSON.
"""

import itertools
import json
import os
import sys
import threading
import traceback

import velocity

GROUPS = 4
WRITES_PER_CONNECTION = 4
PAUSE = 0.1  # seconds between the writes of one thread
TIMEOUT = 60


def put(db, token, number):
    db["put"].put(token, {"by": [token]})


def claim(db, token, number):
    """Ranks are unique."""
    db["claim"].put(token, {"state": "waiting", "rank": token, "by": []})
    update = {"$set": {"state": "running"}, "$push": {"by": token}}
    job = db["claim"].find_one_and_update({"state": "waiting"}, update, sort="rank")
    assert job["by"] == [token]


def upsert(db, token, number):
    update = {"$push": {"by": token}}
    assert db["upsert"].update_where({"key": number // 2}, update, upsert=True) == 1


def update_where(db, token, number):
    assert db["update_where"].update_where({"key": number % GROUPS}, {"$push": {"by": token}}) == 2


def transaction(db, token, number):
    with db.transaction() as tx:
        for id in f"{number % GROUPS}a", f"{number % GROUPS}b":
            tx.update("transaction", id, {"by": [*tx.get("transaction", id)["by"], token]})


def eventual(db, token, number):
    db["eventual"].put(token, {"by": [token]})


WRITES = {each.__name__: each for each in (put, claim, upsert, update_where, transaction, eventual)}


class Client:
    def __init__(self, name, tls_files, addresses):
        self.name, self.addresses, self.ended = name, addresses, threading.Event()
        self.tls = velocity.TLSConfig(*tls_files) if tls_files else None
        self.acknowledged = {kind: [] for kind in WRITES}
        self.unknown = {kind: [] for kind in WRITES}
        self.streams = {address: [[]] for address in addresses}  # ids, split where history was lost

    def write(self, kind):
        """Change nodes often, so that all get calls and new connections."""
        numbers = itertools.count()
        for turn in itertools.count():
            first = turn % len(self.addresses)
            addresses = self.addresses[first:] + self.addresses[:first]
            with velocity.connect(*addresses, tls=self.tls, timeout=TIMEOUT) as db:
                for number in itertools.islice(numbers, WRITES_PER_CONNECTION):
                    if self.ended.wait(PAUSE):
                        return
                    self.write_once(db, kind, number)

    def write_once(self, db, kind, number):
        token = f"{self.name}-{number:06}"
        try:
            WRITES[kind](db, token, number)
        except velocity.UnavailableError as error:
            if error.outcome == "unknown":
                self.unknown[kind].append(token)
        except velocity.ConflictError:
            assert kind == "transaction"
        else:
            self.acknowledged[kind].append(token)

    def watch(self, address):
        """Stay on one node."""
        streams, last = self.streams[address], None
        while not self.ended.wait(PAUSE):
            try:
                with (
                    velocity.connect(address, tls=self.tls, timeout=2) as db,
                    db["put"].watch(since=last) as watch,
                ):
                    while not self.ended.is_set():
                        if event := watch.next(timeout=PAUSE):
                            streams[-1].append(event.id)
                            last = event
            except velocity.HistoryLostError:
                streams.append([])
                last = None
            except velocity.UnavailableError:
                continue

    def counts(self, addresses):
        events = [sum(map(len, self.streams[address])) for address in addresses]
        return [*map(len, self.acknowledged.values()), *events]

    def run(self):
        threads = [threading.Thread(target=self.write, args=(kind,)) for kind in WRITES]
        threads += [threading.Thread(target=self.watch, args=(at,)) for at in self.addresses]
        for thread in threads:
            thread.start()
        for line in sys.stdin:  # the addresses of the running nodes
            before = self.counts(line.split())
            while any(now < then + 5 for now, then in zip(self.counts(line.split()), before)):
                self.ended.wait(PAUSE)
            print("progress", flush=True)
        self.ended.set()
        for thread in threads:
            thread.join()  # no deadline: the parent kills this process
        records = {name: getattr(self, name) for name in ("acknowledged", "unknown", "streams")}
        print(json.dumps(records))


def exit_on_error(failure):
    traceback.print_exception(failure.exc_value)
    os._exit(1)


if __name__ == "__main__":
    threading.excepthook = exit_on_error
    Client(sys.argv[1], json.loads(sys.argv[2]), sys.argv[3:]).run()
