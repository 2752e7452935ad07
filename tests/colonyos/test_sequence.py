"""Sequence: unique, increasing numbers for a database."""

import pytest

from support.threads import run_threads
from velocity import Config, VelocityDB
from velocity.py.colonyos.storage import sequence
from velocity.py.colonyos.storage.sequence import Sequence


@pytest.fixture
def opened():
    """A function that opens a new Sequence on the same database, as a restart does."""
    with VelocityDB(Config(storage_mode="memory-only")) as db:
        counters = db.create_collection("counters")
        yield lambda: Sequence(db, counters)


def test_threads_get_each_number_once_and_in_order(opened, monkeypatch):
    monkeypatch.setattr(sequence, "BLOCK", 2 * sequence.READY)
    numbers = opened()
    found = run_threads(lambda _: [numbers.next() for _ in range(sequence.READY)], 5)
    assert all(each == sorted(each) for each in found)
    assert sorted(sum(found, [])) == list(range(1, 5 * sequence.READY + 1))


def test_restart_continues_after_reserved_block(opened):
    first = opened().next()
    assert (first, opened().next()) == (1, sequence.BLOCK + 1)
