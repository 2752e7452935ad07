"""Clients that read, write and swap a few documents, and a linearizability check of their history.

The checker is Porcupine, called by tests/porcupine/main.go.
"""

import json
import random
import subprocess
import time

import velocity
from support.cluster.clients import CLIENTS, Clients
from support.cluster.clusters import ROOT
from support.waiting import DEADLINE

CHECKER = ROOT / "build" / "porcupine"
LEVELS = "quorum", "strong"
KEYS = 2  # documents of each level at a time


def seen(client, key, act, begin, **more):
    """Return the record of a call that ends now, in the format that main.go reads."""
    return {
        "client": client,
        "key": key,
        "act": act,
        "begin": begin,
        "end": time.monotonic_ns(),
        **more,
    }


class Registers(Clients):
    """Clients that record a history.

    Increment `turn` to move them to new documents, which keeps each document's history short and
    fast to check.
    """

    def __init__(self, nodes):
        self.seen, self.turn = [], 0
        self.choose = [random.Random(client) for client in range(CLIENTS)]
        self.last = {}  # the value that each client last saw in each document
        self.writes = [0] * CLIENTS
        with nodes.connect() as db:
            for level in LEVELS:
                db.create_collection(level, consistency=level)
        super().__init__(nodes)

    def act(self, client, db):
        choose = self.choose[client]
        level, act = choose.choice(LEVELS), choose.choice(("get", "get", "put", "swap"))
        registers, key = db[level], f"{level}-{self.turn}-{choose.randrange(KEYS)}"
        self.writes[client] += 1
        value, expected = f"{client}.{self.writes[client]}", self.last.get((client, key), "")
        about = (
            {}
            if act == "get"
            else {"value": value}
            if act == "put"
            else {"value": value, "expected": expected}
        )
        begin = time.monotonic_ns()
        try:
            if act == "get":
                found = value_of(registers.get(key))
            elif act == "put":
                registers.put(key, {"v": value})
                found = value
            else:
                swap = registers.compare_and_swap(
                    key, {"v": expected} if expected else None, {"v": value}
                )
                found = value_of(swap.current_value)
        except velocity.UnavailableError as error:
            if act != "get" and error.outcome == "unknown":
                self.seen.append(seen(client, key, act, begin, **about, unknown=True))
            raise
        self.last[client, key] = found
        self.seen.append(seen(client, key, act, begin, **about, found=found))


def value_of(fields):
    """Return the value of a document, or "" if it does not exist."""
    return fields["v"] if fields else ""


def is_linearizable(history):
    """Whether a history is linearizable."""
    found = {each.get("found") for each in history}
    # A write with an unknown outcome whose value no client saw can be treated as not applied.
    known = [each for each in history if "unknown" not in each or each["value"] in found]
    lines = "\n".join(map(json.dumps, known))
    done = subprocess.run(
        [CHECKER, ROOT / "build" / "porcupine.html"], input=lines, text=True, timeout=DEADLINE
    )
    assert done.returncode in (0, 1)
    return done.returncode == 0


def stale_read(nodes):
    """Return a history with a stale read: a local read on an isolated node."""
    away = next(name for name in nodes.processes if name != nodes.leader())
    history = []
    others = [nodes.address(name) for name in nodes.processes if name != away]
    with (
        velocity.connect(*others, timeout=30) as db,
        velocity.connect(nodes.address(away), timeout=30) as cut_off,
    ):
        registers = db.create_collection("stale", consistency="strong")
        registers.put("r", {"v": "old"})
        assert value_of(cut_off["stale"].get("r")) == "old"
        nodes.links.isolate(away)
        for value in ("old", "new"):
            begin = time.monotonic_ns()
            registers.put("r", {"v": value})
            history.append(seen(0, "r", "put", begin, value=value, found=value))
        begin = time.monotonic_ns()
        found = value_of(cut_off["stale"].get("r", consistency="local"))
        history.append(seen(1, "r", "get", begin, found=found))
        nodes.links.heal()
    return history
