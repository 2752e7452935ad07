"""Random calls of the methods in the table, through each way in and under each condition."""

import pytest

from support.conditions import assert_imposed, pairs
from support.models.differential import compare
from support.models.random_calls import GENERATORS

pytestmark = pytest.mark.parametrize(("backend", "mode"), pairs(), indirect=["backend"])

ROUNDS = 3


@pytest.mark.slow
@pytest.mark.parametrize("handles", ["untyped", "typed"])
def test_random_calls_agree_with_the_embedded_engine(db, backend, handles):
    compare(db, backend.lacks, 2, ROUNDS, typed=handles == "typed")
    assert_imposed(db, GENERATORS.keys() - backend.lacks)
