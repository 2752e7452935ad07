"""No acknowledged write is lost under link and disk faults, pauses and a rolling restart."""

import random

import pytest

from support.cluster.replacing import FAULTS, check, counted


@pytest.mark.slow
def test_acknowledged_increments_survive_node_faults(tmp_path):
    with counted(tmp_path) as (nodes, counting):
        for fault in FAULTS:
            fault(nodes, counting, random.Random(1))
        check(nodes, counting)
