"""Makes the same random calls on a database and on the embedded engine, and compares the outcomes."""

import warnings
from dataclasses import replace

import velocity
from support.models.random_calls import comparable, prepare, random_calls
from velocity.py.api.methods import Access


def state(db):
    return {name: comparable(list(db[name].scan())) for name in db.list_collections()}


def result_or_type(outcome):
    return type(outcome) if isinstance(outcome, Exception) else outcome


def compare(db, lacks, seed, rounds, typed=False):
    with velocity.open() as reference, warnings.catch_warnings():
        warnings.simplefilter("ignore", velocity.UsageWarning)  # it depends on the caller's frame
        prepare(db)
        prepare(reference)
        for number, call in enumerate(random_calls(seed, rounds, lacks)):
            call = replace(call, typed=typed)
            found, expected = call.outcome(db), call.outcome(reference)
            where = f"seed {seed}, call {number}: {call}"
            assert result_or_type(found) == result_or_type(expected), (
                f"{where}\nbackend:  {found!r}\nembedded: {expected!r}"
            )
            del found  # an exception keeps the call's handles alive
            if call.method.access is not Access.READ:
                assert state(db) == state(reference), where
