"""Clients of a cluster that keep running while its nodes fail."""

import threading
import time

import velocity
from support.waiting import eventually, join

CLIENTS = 3


class Clients:
    """Threads that repeat an operation, each on a different node.

    One of them is on the faulty node, and the others continue.
    """

    def __init__(self, nodes):
        self.nodes, self.ended = nodes, threading.Event()
        self.threads = [threading.Thread(target=self.run, args=(at,)) for at in range(CLIENTS)]
        for thread in self.threads:
            thread.start()

    def run(self, at):
        while not self.ended.is_set():
            try:
                with velocity.connect(address := self.address_of(at), timeout=1) as db:
                    while not self.ended.is_set() and address == self.address_of(at):
                        self.act(at, db)
            except velocity.UnavailableError:
                continue

    def address_of(self, at):
        addresses = sorted(self.nodes.running())
        return addresses[at % len(addresses)]

    def end(self):
        self.ended.set()
        for thread in self.threads:
            join(thread)


class Counting(Clients):
    """Clients that increment one counter and record the acknowledged increments."""

    def __init__(self, nodes):
        self.unsure = [0] * CLIENTS
        self.steps = []  # acknowledged increments: begin, end, document version
        super().__init__(nodes)

    def act(self, at, db):
        begin = time.monotonic()
        try:
            version = db["counts"].update("c", {"$inc": {"n": 1}})
        except velocity.UnavailableError as error:
            self.unsure[at] += error.outcome == "unknown"
            raise
        self.steps.append((begin, time.monotonic(), version))

    def wait_for_progress(self):
        before = len(self.steps)
        eventually(lambda: len(self.steps) > before + 10)

    def are_in_order(self):
        """Whether every increment has a higher version than those that ended before it began."""
        ended, highest = sorted((end, version) for _, end, version in self.steps), 0
        at = 0
        for begin, _, version in sorted(self.steps):
            while ended[at][0] < begin:
                highest = max(highest, ended[at][1])
                at += 1
            if version <= highest:
                return False
        return len({version for *_, version in self.steps}) == len(self.steps)
