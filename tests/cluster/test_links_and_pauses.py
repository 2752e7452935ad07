"""Links and disks that fail, nodes that stand still, and a rolling restart: no acknowledged write is lost."""

from __future__ import annotations

import random

import pytest

pytest.importorskip("pysyncobj")

from support.cluster.replacing import FAULTS, check, counted  # noqa: E402


@pytest.mark.slow
def test_clients_count_while_nodes_fail(tmp_path):
    with counted(tmp_path) as (nodes, counting):
        for fault in FAULTS:
            fault(nodes, counting, random.Random(1))
        check(nodes, counting)
