"""With a million documents, no call of a client stops Raft, and only an atomic bulk write delays
the writes to another collection.
"""

import pytest

from support.stalls.cases import CASES, LARGE
from support.stalls.dataset import JOBS, STRONG
from support.stalls.runs import CLIENT, Run, is_of_queue, method_of, with_fewest_starts
from velocity.py.api.methods import METHODS

RUNS = [Run(JOBS if is_of_queue(name) else STRONG, CLIENT, name) for name in CASES]


def test_every_method_has_a_case():
    assert METHODS.keys() - {method_of(run.name) for run in RUNS} == set()


def test_every_method_on_many_documents_has_a_large_case():
    public = [method for method in METHODS.values() if not method.internal]
    many = (each for each in public if each.bounded or each.by_id == "many" or each.changes_catalog)
    assert {each.name for each in many} - set(map(method_of, LARGE)) == {"create_collection"}


@pytest.mark.slow
@pytest.mark.parametrize("run", with_fewest_starts(RUNS), ids="-".join)
def test_call(check_stalls, run):
    check_stalls(run)
