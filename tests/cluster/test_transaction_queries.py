"""A transaction's queries hold when its entry is applied, and its commit finishes beside writers."""

import re
from contextlib import nullcontext

import pytest

import velocity
from support.cluster.clusters import Cluster
from support.threads import repeating, run_threads
from support.waiting import DEADLINE

OPEN, PATTERN = {"state": "open"}, {"state": re.compile("^op")}
READS = {
    "find": lambda tx: tx.find("c", OPEN),
    "first": lambda tx: tx.find_one("c", OPEN, sort="n"),
    "second": lambda tx: tx.find("c", OPEN, sort="n", offset=1, limit=1),
    "count": lambda tx: tx.count("c", OPEN),
    "count by pattern": lambda tx: tx.count("c", PATTERN),
    "scan": lambda tx: list(tx.scan("c", prefix="a")),
}
WRITES = {
    "new match": lambda c: c.put("a", {**OPEN, "n": -1}),
    "removed match": lambda c: c.delete("a0"),
    "unrelated": lambda c: c.put("z", {}),
}


@pytest.fixture(scope="module")
def cluster(tmp_path_factory):
    with Cluster(tmp_path_factory.mktemp("nodes"), timeout=DEADLINE) as cluster:
        cluster.nodes["n1"].create_collection("c", consistency="strong")
        yield cluster


@pytest.fixture
def other(cluster):
    """The collection on n1."""
    other = cluster.nodes["n1"]["c"]
    other.clear()
    other.put_many((f"a{n}", {**OPEN, "n": n}) for n in range(9))
    yield other
    cluster.agree()


@pytest.mark.parametrize("write", WRITES)
@pytest.mark.parametrize("read", READS)
def test_a_write_between_validation_and_entry(cluster, other, read, write, monkeypatch):
    db, late = cluster.nodes["n2"], [WRITES[write]]
    proposer = db._backend.replicated.writer.proposer
    encode = proposer.encode_ops

    def encode_slowly(ops):
        while late:
            late.pop()(other)
        return encode(ops)

    monkeypatch.setattr(proposer, "encode_ops", encode_slowly)
    commits = write == "unrelated"
    with (
        nullcontext() if commits else pytest.raises(velocity.ConflictError),
        db.transaction() as tx,
    ):
        READS[read](tx)
        tx.put("c", "result", {})
    assert not late and ("result" in other) == commits


@pytest.mark.parametrize("read", ["first", "count", "count by pattern"])
def test_a_commit_finishes_beside_writes_that_leave_its_results_intact(cluster, other, read):
    with (
        velocity.connect(cluster.addresses["n2"], timeout=DEADLINE) as db,
        repeating(lambda n: other.update("a1", {"seen": n})),
    ):
        for n in range(5):
            with db.transaction() as tx:
                READS[read](tx)
                tx.put("c", "result", {"n": n})
    assert other["result"].version == 5


def test_transactions_on_all_nodes_respect_a_limit(cluster, other):
    def book(number):
        def attempt(tx):
            if tx.count("c", OPEN) < 13:
                tx.put("c", f"b{number}", OPEN)

        cluster.nodes[f"n{number % 3 + 1}"].run_transaction(attempt)

    run_threads(book, 9)
    assert other.count(OPEN) == 13


def test_a_transaction_with_a_query_completes_and_enqueues_jobs(cluster, other):
    db = cluster.nodes["n2"]
    queue = db.queue("jobs")
    queue.put("first", key="k")
    job = queue.claim()
    with db.transaction() as tx:
        tx.enqueue(queue, tx.count("c", OPEN), key="k")
        tx.done(job)
    assert queue.claim(wait=DEADLINE).body == 9


def test_a_commit_in_parts_reserves_the_sequences_of_its_jobs(cluster, other):
    """The next call may have the next nanosecond, and its jobs must follow these."""
    db = cluster.nodes["n2"]
    queue = db.queue("large")
    with db.transaction() as tx:
        tx.count("c", OPEN)
        ids = [tx.enqueue(queue, "x" * 15_000, key="k") for _ in range(40)]
    assert db._backend.node.replica._clock >= queue.jobs[ids[-1]]["sequence"]
