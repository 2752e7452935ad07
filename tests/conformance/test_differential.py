"""The same random calls on a backend and on the embedded engine have the same outcomes.

Without --backend this runs on every built-in backend and on the SQLite example.
"""

from __future__ import annotations

import pytest

import velocity
from support.backends import BACKENDS, EMBEDDED
from support.models.random_calls import GENERATORS, NOT_COMPARED, comparable, prepare, random_calls
from support.seeds import SEED
from velocity.py.api.methods import METHODS, Access

ROUNDS = 15


def pytest_generate_tests(metafunc):
    if "backend" in metafunc.fixturenames and metafunc.config.option.backend is None:
        metafunc.parametrize("backend", [*BACKENDS, "sqlite"], indirect=True)


def state(db):
    return {name: comparable(list(db[name].scan())) for name in db.list_collections()}


def result_or_type(outcome):
    return type(outcome) if isinstance(outcome, Exception) else outcome


def compare(store, seed, rounds):
    db = store.open()
    with velocity.open() as reference:
        prepare(db)
        prepare(reference)
        for number, call in enumerate(random_calls(seed, rounds, store.backend.lacks)):
            found, expected = call.outcome(db), call.outcome(reference)
            where = f"seed {seed}, call {number}: {call}"
            assert result_or_type(found) == result_or_type(expected), (
                f"{where}\nbackend:  {found!r}\nembedded: {expected!r}"
            )
            if call.method.access is not Access.READ:
                assert state(db) == state(reference), where


@pytest.mark.slow
def test_a_short_run_agrees_with_the_embedded_engine(scratch):
    compare(scratch, 0, ROUNDS)


@pytest.mark.slow
def test_a_long_run_agrees_with_the_embedded_engine(scratch):
    compare(scratch, SEED, 4 * ROUNDS)


def test_each_method_has_a_generator_or_a_reason_to_be_left_out():
    assert sorted([*GENERATORS, *NOT_COMPARED]) == sorted(METHODS)


def test_each_method_succeeds_in_the_short_run_and_fails_if_it_has_arguments():
    """Otherwise the comparison would barely test the method."""
    for package in ("numpy", "pandas", "pyarrow", "tantivy"):
        pytest.importorskip(package)
    succeeded, failed, with_arguments = set(), set(), set()
    with velocity.open() as db:
        prepare(db)
        for call in random_calls(0, ROUNDS, EMBEDDED.lacks):
            outcome = call.outcome(db)
            if not isinstance(outcome, Exception):
                succeeded.add(call.method.name)
            elif not isinstance(outcome, velocity.NotFoundError):
                failed.add(call.method.name)
            if call.arguments.args or call.arguments.kwargs:
                with_arguments.add(call.method.name)
    assert succeeded == set(GENERATORS)
    assert with_arguments - failed == {"__contains__"}  # which accepts anything
