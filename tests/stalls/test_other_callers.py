"""Large calls cause no stall in a program that embeds the node, nor on an eventual collection."""

import pytest

from support.stalls.cases import LARGE
from support.stalls.dataset import EVENTUAL, STRONG
from support.stalls.runs import CLIENT, EMBEDDED, Run, is_of_queue, method_of, with_fewest_starts
from velocity.py.api.methods import METHODS

NOT_EVENTUAL = (
    "batch by filter", "create_index unique", "migrate_types all", "rename_collection",
    "snapshot find", "snapshot scan",
)  # fmt: skip


def runs_of(name):
    is_sent = name == "load all"  # the method exists only in the protocol
    if not is_sent:
        yield Run(STRONG, EMBEDDED, name)
    if not METHODS[method_of(name)].atomic and name not in NOT_EVENTUAL:
        yield Run(EVENTUAL, CLIENT if is_sent else EMBEDDED, name)


RUNS = [run for name in LARGE if not is_of_queue(name) for run in runs_of(name)]


@pytest.mark.slow
@pytest.mark.parametrize("run", with_fewest_starts(RUNS), ids="-".join)
def test_call(check_stalls, run):
    check_stalls(run)
