"""The same random calls on a backend and on the embedded engine have the same outcomes.

Without --backend this runs on every built-in backend and on the SQLite example.
"""

from dataclasses import replace

import pytest

import velocity
from support.backends import BACKENDS, EMBEDDED
from support.models.differential import compare
from support.models.random_calls import GENERATORS, NOT_COMPARED, prepare, random_calls
from support.seeds import SEED
from velocity.py.api.methods import METHODS

ROUNDS = 15


def pytest_generate_tests(metafunc):
    option = metafunc.config.option
    if "backend" in metafunc.fixturenames and not (option.backend or option.condition):
        metafunc.parametrize("backend", [*BACKENDS, "sqlite"], indirect=True)


@pytest.mark.slow
def test_a_short_run_agrees_with_the_embedded_engine(scratch):
    compare(scratch.open(), scratch.backend.lacks, 0, ROUNDS)


@pytest.mark.slow
@pytest.mark.timeout(3600)  # it reads the whole database after each write
def test_a_long_run_agrees_with_the_embedded_engine(scratch):
    compare(scratch.open(), scratch.backend.lacks, SEED, 4 * ROUNDS)


def test_each_method_has_a_generator_or_a_reason_to_be_left_out():
    assert sorted([*GENERATORS, *NOT_COMPARED]) == sorted(METHODS)


@pytest.mark.parametrize("typed", [False, True])
def test_each_method_succeeds_in_the_short_run_and_fails_if_it_has_arguments(typed):
    """Otherwise the comparison would barely test the method."""
    for package in ("numpy", "pandas", "pyarrow", "tantivy"):
        pytest.importorskip(package)
    succeeded, failed, with_arguments = set(), set(), set()
    with velocity.open() as db:
        prepare(db)
        for call in random_calls(0, ROUNDS, EMBEDDED.lacks):
            outcome = replace(call, typed=typed).outcome(db)
            if not isinstance(outcome, Exception):
                succeeded.add(call.method.name)
            elif type(outcome) is not velocity.NotFoundError or outcome.code == "index_not_found":
                failed.add(call.method.name)
            if call.arguments.args or call.arguments.kwargs:
                with_arguments.add(call.method.name)
    assert succeeded == set(GENERATORS)
    assert with_arguments - failed == {"__contains__"}  # which accepts anything
