"""A cluster's settings and position, and a transaction with a query and a job, on one node."""

import json
import socket
import subprocess
import sys
from importlib.util import find_spec

import velocity

if find_spec("pysyncobj") is None:
    print("not checked, pysyncobj is not installed: clusters")
    sys.exit()


def command(*words):
    return json.loads(
        subprocess.run(
            [sys.executable, "-m", "velocity", "cluster", *words, "--json"],
            stdout=subprocess.PIPE,
            check=True,
        ).stdout
    )


holder = socket.socket()  # reserves the port: on Linux, a server can still listen on it
holder.setsockopt(socket.SOL_SOCKET, socket.SO_REUSEADDR, 1)
holder.bind(("127.0.0.1", 0))
address = f"127.0.0.1:{holder.getsockname()[1]}"
if sys.platform != "linux":
    holder.close()

with (
    velocity.open("n1", cluster=velocity.ClusterConfig("n1", address), timeout=60) as node,
    velocity.connect(address, timeout=60) as db,
):
    assert {
        "replication_factor",
        "quorum_size",
        "default_consistency",
    } <= db.cluster.settings().keys()
    assert db.cluster.configure(default_consistency="strong")["default_consistency"] == "strong"
    assert (
        command("settings", "--connect", address, "--timeout", "60", "--replication-factor", "5")[
            "replication_factor"
        ]
        == node.cluster.settings()["replication_factor"]
        == 5
    )
    before = db.cluster.position()
    seats, queue = db.create_collection("seats"), db.queue("bookings", lease=600)
    assert seats.consistency == "strong"
    queue.put_many(["ann", "bob"], key="flight")
    for _ in range(2):
        [job] = queue.claim_many(2, wait=60)
        db.run_transaction(
            lambda tx: (
                tx.put("seats", job.body, {"number": tx.count("seats", {"number": {"$gte": 0}})}),  # noqa: B023
                tx.done(job),  # noqa: B023
            )
        )
    assert [seats[name]["number"] for name in ("ann", "bob")] == [0, 1]
    after = node.cluster.position()
    assert (
        isinstance(after, velocity.Position)
        and after.cluster_id == before.cluster_id != 0
        and (after.term, after.index) > (before.term, before.index)
    )
stopped = command("position", "-d", "n1")
assert stopped["cluster_id"] == after.cluster_id and (stopped["term"], stopped["index"]) >= (
    after.term,
    after.index,
)
