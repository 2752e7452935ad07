"""Clients that read, write and swap a few documents, and a public checker that judges what they saw.

The checker is Porcupine, which tests/porcupine/main.go calls.
"""

from __future__ import annotations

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
    """One call, as main.go reads it. It ends now."""
    return {
        "client": client,
        "key": key,
        "act": act,
        "begin": begin,
        "end": time.monotonic_ns(),
        **more,
    }


class Registers(Clients):
    """turn: others may count it up, so that the clients go on to new documents. Histories are short then, and judged soon."""

    def __init__(self, nodes):
        self.seen, self.turn = [], 0
        self.choose = [random.Random(client) for client in range(CLIENTS)]
        self.last = {}  # what a client found in a document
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
    """Of a document; "" when there is none."""
    return fields["v"] if fields else ""


def judge(history):
    """Whether a history is linearizable."""
    found = {each.get("found") for each in history}
    # A write that may have failed, and whose value nobody saw, may as well not have been.
    known = [each for each in history if "unknown" not in each or each["value"] in found]
    lines = "\n".join(map(json.dumps, known))
    done = subprocess.run(
        [CHECKER, ROOT / "build" / "porcupine.html"], input=lines, text=True, timeout=DEADLINE
    )
    assert done.returncode in (0, 1)
    return done.returncode == 0


def stale_read(nodes):
    """The history of a node that is cut off, and asked what it has itself."""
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
