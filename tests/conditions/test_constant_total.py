"""In a busy database, every reading method returns the same total during transfers."""

from __future__ import annotations

import pytest

from support.bank import LIVE, OF_DATABASE, QUERIES, READING_METHODS, STREAMS, WITHOUT_TOTAL, Bank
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
