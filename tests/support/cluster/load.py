"""Mixed load on a deployment from client processes, and an audit of what the nodes have stored."""

import contextlib
import json
import subprocess
import sys
from collections import Counter, defaultdict

from support.cluster import load_client
from support.cluster.deployment import environment_for
from support.cluster.load_client import GROUPS, WRITES
from support.processes.programs import Program
from support.waiting import eventually

PAIRED = "update_where", "transaction"  # each write changes both documents with one key


def create_collections(db):
    for kind in WRITES:
        db.create_collection(kind, consistency="eventual" if kind == "eventual" else "strong")
    db["claim"].create_index(["state", "rank"])
    for kind in PAIRED:
        db[kind].put_many(
            (f"{key}{half}", {"key": key, "by": []}) for key in range(GROUPS) for half in "ab"
        )


@contextlib.contextmanager
def under_load(nodes, pythons=(sys.executable,)):
    """Run a client with each interpreter, and audit the nodes at the end of the block.

    Yields a function that waits until every kind of write, and the watch on every running node, has
    made progress.
    """
    with nodes.connect() as db:
        create_collections(db)
    tls = nodes.tls and [str(each) for each in (nodes.tls.ca, nodes.tls.cert, nodes.tls.key)]

    def start(name, python):
        return Program(
            [python, load_client.__file__, name, json.dumps(tls), *nodes.addresses.values()],
            env=environment_for(python),
            stdin=subprocess.PIPE,
            stdout=subprocess.PIPE,
            text=True,
        )

    def wait_for_progress():
        for client in clients:
            print(*map(nodes.addresses.get, nodes.processes), file=client.stdin, flush=True)
        for client in clients:
            assert client.stdout.readline() == "progress\n"

    with contextlib.ExitStack() as stack:
        clients = [stack.enter_context(start(f"c{n}", each)) for n, each in enumerate(pythons)]
        wait_for_progress()
        yield wait_for_progress
        wait_for_progress()
        records = [json.loads(client.communicate()[0]) for client in clients]
    for kind in WRITES:
        audit_writes(nodes, kind, records)
    audit_watches(sorted(nodes.contents(nodes.leader(), "put")), records)


def audit_writes(nodes, kind, records):
    """All nodes have each acknowledged write once, and no write that was reported as failed."""
    acknowledged, unknown = (
        {token for each in records for token in each[outcome][kind]}
        for outcome in ("acknowledged", "unknown")
    )

    def replicas():
        return [nodes.contents(name, kind) for name in nodes.processes]

    if kind == "eventual":
        eventually(lambda: len({frozenset(each) for each in replicas()}) == 1, every=0.1)
    first, *others = replicas()
    assert all(each == first for each in others), kind
    documents = [fields for _, fields in first.values()]
    stored = Counter(token for fields in documents for token in fields["by"])
    assert acknowledged <= stored.keys() <= acknowledged | unknown, kind
    assert set(stored.values()) == {2 if kind in PAIRED else 1}, kind
    if kind == "put":
        assert {version for version, _ in first.values()} == {1}
    elif kind == "claim":
        assert max(len(fields["by"]) for fields in documents) == 1
    elif kind == "upsert":
        assert len({fields["key"] for fields in documents}) == len(documents)


def by_client(tokens):
    groups = defaultdict(list)
    for token in tokens:
        groups[token.partition("-")[0]].append(token)
    return groups


def audit_watches(stored, records):
    """Unless it raised HistoryLostError, no watch has skipped or repeated a client's put."""
    unknown = {token for each in records for token in each["unknown"]["put"]}  # in any order
    expected = by_client(token for token in stored if token not in unknown)
    streams = [stream for each in records for node in each["streams"].values() for stream in node]
    for stream in streams:
        for client, seen in by_client(token for token in stream if token not in unknown).items():
            first = expected[client].index(seen[0])
            assert seen == expected[client][first : first + len(seen)]
