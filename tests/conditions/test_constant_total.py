"""In a busy database, every reading method returns a total that existed."""

import pytest

from support.bank import (
    IDS,
    LIVE,
    OF_DATABASE,
    OPENING,
    QUERIES,
    READING_METHODS,
    STREAMS,
    TOTAL,
    WITHOUT_TOTAL,
    Bank,
)
from support.conditions import assert_imposed, pairs

ONE_CALL = OF_DATABASE | QUERIES | STREAMS
when_busy = pytest.mark.parametrize(("backend", "mode"), pairs(["busy"]), indirect=["backend"])


def methods_of(reads):
    return {name.split()[0] for name in reads}


def test_every_reading_method_of_the_table_has_a_total():
    assert methods_of(ONE_CALL | LIVE) == READING_METHODS - WITHOUT_TOTAL.keys()


@when_busy
def test_each_call_reads_one_state(db):
    Bank(db._layer._other).check(ONE_CALL, db, transfers=3)
    assert_imposed(db, methods_of(ONE_CALL))


@when_busy
@pytest.mark.slow
def test_all_calls_in_a_snapshot_read_one_state(db):
    bank = Bank(db._layer._other)
    with db.snapshot() as snapshot:
        bank.check(LIVE | QUERIES | STREAMS, snapshot._target, transfers=0)


@when_busy
def test_each_call_reads_all_or_nothing_of_a_collection_that_is_emptied_and_refilled(db):
    def live(db):
        accounts = db["accounts"]
        found = [*accounts.scan(), *accounts.values(), *map(accounts.get, IDS[:20])]
        assert {each["balance"] for each in found if each is not None} <= {OPENING}
        assert set(accounts) <= set(IDS[::2])
        return 0

    reads = QUERIES | STREAMS | {"query": OF_DATABASE["query"], "scan": live}
    Bank(db._layer._other).check_while_emptied(reads, db)


@when_busy
@pytest.mark.slow
def test_a_snapshot_keeps_a_collection_that_is_emptied_and_refilled(db):
    """The cached columns of an empty collection were once resized to nothing, and freed twice."""
    bank = Bank(db._layer._other)
    for turn, (name, read) in enumerate((LIVE | QUERIES | STREAMS).items()):
        with db.snapshot() as full:
            bank.empty(turn)
            with db.snapshot() as empty:
                for _ in range(3):  # a repeated read caches its columns
                    assert (read(full._target), read(db)) == (TOTAL, 0), name
                bank.refill()
                assert (read(empty._target), read(db)) == (0, TOTAL), name
