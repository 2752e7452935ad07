"""Builds the calls of a workload. They are seeded, so every store gets the same ones."""

import random
from collections.abc import Callable
from dataclasses import dataclass
from typing import Any, Literal

from bench.harness.data import SEED, Fields
from bench.harness.rounds import verify
from bench.harness.rows import BATCH
from bench.harness.zipf import Latest, Scrambled
from bench.peers.datasets import YCSB_FIELDS, Dataset, ycsb_value
from bench.peers.interface import Peer

SCAN_MAX = 100  # documents; the lengths are uniform from 1
VERIFIED = 97  # one in this many documents is compared with what was written

Call = tuple[Callable[..., object], tuple[Any, ...]]  # a function and its arguments


@dataclass(frozen=True)
class Workload:
    """A mix of calls.

    Attributes:
        title: The label of its rows.
        shares: The percentage of each kind of call, by the name of its method in `Mix`.
        passes: The number of operations in all rounds, divided by the number of documents.
        requests: How the documents are chosen.
        batch: The operations in each call.
    """

    title: str
    shares: dict[str, int]
    passes: float
    requests: Literal["uniform", "zipf", "latest"] = "uniform"
    batch: int = 1


LOAD = Workload("Load", {"insert_many": 100}, passes=1, batch=BATCH)


class Mix:
    """Builds calls for a store that is empty at first. They must all run, in order."""

    def __init__(self, peer: Peer, dataset: Dataset) -> None:
        self._peer, self._dataset = peer, dataset
        self._count = 0
        self._random = random.Random(SEED)
        self._choose: Callable[[int], int] = self._random.randrange
        self._expected: dict[int, Fields] = {}

    def take(self, workload: Workload, calls: int) -> list[Call]:
        if workload.requests == "zipf":
            # Inserts must not change which documents are popular.
            scrambled = Scrambled(self._random)
            self._choose = lambda _: scrambled.take(self._dataset.count)
        elif workload.requests == "latest":
            self._choose = Latest(self._count, self._random).take
        else:
            self._choose = self._random.randrange
        builders = [getattr(self, kind) for kind in workload.shares]
        weights = list(workload.shares.values())
        return [build() for build in self._random.choices(builders, weights, k=calls)]

    def verify(self) -> None:
        """Raise WrongAnswerError unless a sample of the documents is as the calls have left it."""
        for number, fields in self._expected.items():
            id = self._dataset.id(number)
            verify(id, self._peer.read(id), fields)

    def read(self) -> Call:
        return self._peer.read, (self._dataset.id(self._existing()),)

    def scan(self) -> Call:
        start = self._dataset.id(self._existing())
        return self._peer.scan, (start, self._random.randint(1, SCAN_MAX))

    def put(self) -> Call:
        return self._peer.put, self._pair(self._existing())

    def put_many(self) -> Call:
        return self._peer.put_batch, ([self._pair(self._existing()) for _ in range(BATCH)],)

    def insert(self) -> Call:
        return self._peer.put, self._pair(self._new())

    def insert_many(self) -> Call:
        return self._peer.put_batch, ([self._pair(self._new()) for _ in range(BATCH)],)

    def update(self) -> Call:
        return self._peer.update, self._change(self._existing())

    def modify(self) -> Call:
        return self._read_and_rewrite, self._change(self._existing())

    def _read_and_rewrite(self, id: str, changes: Fields) -> None:
        """As in YCSB, this is not atomic in any store."""
        fields = self._peer.read(id)
        fields.update(changes)
        self._peer.put(id, fields)

    def _existing(self) -> int:
        return self._choose(self._count)

    def _new(self) -> int:
        self._count += 1
        return self._count - 1

    def _pair(self, number: int) -> tuple[str, Fields]:
        fields = self._dataset.fields(number, self._random)
        if number % VERIFIED == 0:
            self._expected[number] = dict(fields)
        return self._dataset.id(number), fields

    def _change(self, number: int) -> tuple[str, Fields]:
        changes = {self._random.choice(YCSB_FIELDS): ycsb_value(self._random)}
        if number in self._expected:
            self._expected[number].update(changes)
        return self._dataset.id(number), changes
