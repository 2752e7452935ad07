"""MongoDB's cells in the manual's table of isolation guarantees hold."""

from functools import partialmethod

import pytest

import velocity
from support.isolation import CHECKS, table
from support.mongodb import TIMEOUT, new_database

LEVELS = {
    "MongoDB replica set": "local",
    "MongoDB shards: `quorum`, `strong`": "strong",
    "MongoDB shards: `local`, `eventual`": "local",
}


def test_the_table_has_these_rows():
    assert {row for row in table() if row.startswith("MongoDB")} == set(LEVELS)


@pytest.mark.parametrize("column", CHECKS)
@pytest.mark.parametrize("row", LEVELS)
def test_cell(row, column, replica_set, monkeypatch):
    create = partialmethod(velocity.VelocityDB.create_collection, consistency=LEVELS[row])
    monkeypatch.setattr(velocity.VelocityDB, "create_collection", create)
    with (
        new_database(None if "shards" in row else replica_set) as url,
        velocity.connect(url, timeout=TIMEOUT) as db,
        velocity.connect(url, timeout=TIMEOUT) as writer,
    ):
        CHECKS[column][table()[row][column]](db, writer)
