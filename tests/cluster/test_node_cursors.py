"""Cursors on the nodes of a cluster."""

import pytest

import velocity
from support.cluster.clusters import Cluster
from support.waiting import DEADLINE
from velocity import UnavailableError

pytestmark = pytest.mark.slow

COUNT = 20


def test_cursors_at_each_level_and_after_a_failover(tmp_path):
    with Cluster(tmp_path, 3, timeout=DEADLINE) as cluster:
        node, addresses = cluster.nodes["n1"], [cluster.addresses[name] for name in ("n1", "n2")]
        for level in ("strong", "eventual", "local"):
            jobs = node.create_collection(level, consistency=level)
            jobs.put_many((f"j{n}", {"n": n}) for n in range(COUNT))
        with velocity.connect(addresses[0], timeout=DEADLINE) as client:
            for db in (node, client):
                for level, read in [
                    ("strong", None), ("strong", "eventual"), ("eventual", None), ("local", None),
                ]:  # fmt: skip
                    options = {"batch_size": 3, "consistency": read}
                    found = db[level].cursor(sort="n", fields=["n"], **options)
                    results = db[level].aggregate_cursor([{"$sort": {"n": 1}}], **options)
                    for cursor in (found, results):
                        assert [each["n"] for each in cursor] == list(range(COUNT))
        with velocity.connect(*addresses, timeout=DEADLINE) as client:
            cursor = client["strong"].cursor(batch_size=3)
            serving = cursor._batches._conversation._dedicated._connection.text
            cluster.stop("n1" if serving == addresses[0] else "n2")
            with pytest.raises(UnavailableError, match="the cursor was lost"):
                list(cursor)
            assert len(list(client["strong"].cursor(batch_size=3))) == COUNT
