"""A write for a collection reaches neither its renamed self nor a successor of its name."""

from concurrent.futures import ThreadPoolExecutor

import pytest

import velocity
from support.cluster.clusters import Cluster
from support.waiting import DEADLINE, eventually
from velocity.py.cluster.state.operations import Pause

WRITES = [
    lambda c: c.put("a", {"n": 2}),
    lambda c: c.insert_many([("b", {})]),
    lambda c: c.update("a", {"$inc": {"n": 1}}),
    lambda c: c.update("a", {"$mul": {"n": 2}}),
    lambda c: c.compare_and_swap("a", {"n": 1}, {"n": 2}),
    lambda c: c.setdefault("b"),
    lambda c: c.delete("a"),
    lambda c: c.delete_many(["a"]),
    lambda c: c.pop("a"),
    lambda c: c.popitem(),
    lambda c: c.clear(),
    lambda c: c.find_one_and_update({}, {"n": 2}),
    lambda c: c.find_one_and_delete({}),
    lambda c: c.update_where({"n": 5}, {"n": 2}, upsert=True),
    lambda c: c.delete_where({}),
    lambda c: c.create_index("n"),
    lambda c: c.evolve(velocity.Schema().add_field("m", "int", default=1)),
    lambda c: c._backend.load(c, [c["a"]]),
    lambda c: c._job_store().put([["j", {"body": 1}]], 0, 0, 0),
]


@pytest.mark.slow
@pytest.mark.parametrize("served", [False, True])
def test_writes_in_flight_and_through_old_handles_are_rejected(tmp_path, served):
    with (
        Cluster(tmp_path, 2, timeout=DEADLINE) as cluster,
        velocity.connect(cluster.addresses["n2"], timeout=DEADLINE) as client,
        ThreadPoolExecutor(len(WRITES) + 1) as pool,
    ):
        other, queue = cluster.nodes["n1"], cluster.nodes["n2"]._backend.node.writes
        db = client if served else cluster.nodes["n2"]
        other.create_collection("c", consistency="strong").put("a", {"n": 1})
        old, tx = db["c"], db.transaction()
        tx.delete("c", "a")

        queue._on_pause(Pause("test", DEADLINE))  # this node evaluates writes, but proposes none
        pending = [pool.submit(tx.commit)]
        for write in WRITES:
            eventually(lambda: len(queue.calls()) >= len(pending))
            pending.append(pool.submit(write, old))
        eventually(lambda: len(queue.calls()) >= len(pending))
        other.rename_collection("c", "renamed")
        other.create_collection("c", consistency="strong").put("a", {"n": 1})
        queue._on_pause(Pause("test", 0))

        for each in [*pending, *(pool.submit(write, old) for write in WRITES)]:
            assert isinstance(each.exception(DEADLINE), velocity.NotFoundError)
        for c in (other["c"], other["renamed"]):
            assert [(each.id, each.version) for each in c.scan()] == [("a", 1)]
            assert not c.indexes and c.schema is None
        cluster.agree()
