"""Threads use a queue, transactions, a lock and pipelines at once: in the owner of a directory, over
TLS, and in a second process that shares it. Every wheel runs this, so it requires no extra.
"""

import json
import os
import random
import subprocess
import sys
from pathlib import Path

import pytest

import velocity
from support.processes.programs import Program
from support.threads import run_threads
from support.waiting import DEADLINE

TESTS = Path(__file__).parents[1]
ROUNDS, JOBS, ACCOUNTS, GROUPS, ROWS = 100, 3, 20, 10, 500
HANDLES = 3  # the owner, its TLS client and the second process
PHASES = 5  # each has its own deadline, which suffices under emulation too
LEASE = 3600


def run_jobs(db: velocity.VelocityDB, rng: random.Random) -> None:
    def finish(tx):
        tx.insert("runs", job.id, {})  # fails if the job has run before
        tx.done(job)

    queue = db.queue("jobs", lease=LEASE)
    queue.put_many(range(JOBS), priority=rng.randrange(3))
    for _ in range(JOBS):
        job = queue.claim(wait=DEADLINE)
        db.run_transaction(finish, timeout=DEADLINE)


def transfer(db: velocity.VelocityDB, rng: random.Random) -> None:
    def move(tx):
        for id, amount in zip(map(str, rng.sample(range(ACCOUNTS), 2)), (7, -7)):
            account = tx.get("accounts", id)
            fields = {"balance": account["balance"] + amount, "moves": account["moves"] + 1}
            tx.put("accounts", id, fields)

    def total(tx):
        return sum(account["balance"] for account in tx.find("accounts", {}))

    db.run_transaction(move, timeout=DEADLINE)
    assert db.run_transaction(total, timeout=DEADLINE) == 0


def count_under_lock(db: velocity.VelocityDB, rng: random.Random) -> None:
    with db.lock("counter", lease=LEASE):
        count = db["counter"]["n"]["n"] + 1
        db["counter"].put("n", {"n": count})
    if count % (ROUNDS // 2) == 0:
        db.compact()


def update_and_query(db: velocity.VelocityDB, rng: random.Random) -> None:
    rows = db["rows"]
    for a in rng.sample(range(100), 5):
        rows.update(str(rng.randrange(ROWS)), {"a": a, "b": -a, "text": "x" * a, f"field {a}": 1})
        assert all(row["a"] == a == len(row["text"]) for row in rows.find({"a": a}))
    sums = {"_id": "$group", "n": {"$sum": 1}, "zero": {"$sum": {"$add": ["$a", "$b"]}}}
    groups = rows.aggregate([{"$group": sums}, {"$sort": {"_id": 1}}])
    assert groups == [{"_id": n, "n": ROWS // GROUPS, "zero": 0} for n in range(GROUPS)]


def stress(*handles: velocity.VelocityDB, seed: str) -> None:
    steps = (run_jobs, transfer, count_under_lock, update_and_query)
    tasks = [(step, db) for step in steps for db in handles]
    rngs = [random.Random(f"{seed} {number}") for number in range(len(tasks))]

    def work(number: int) -> None:
        step, db = tasks[number]
        for _ in range(ROUNDS // PHASES):
            step(db, rngs[number])

    for _ in range(PHASES):
        run_threads(work, len(tasks))


def fill(db: velocity.VelocityDB) -> None:
    db.create_collection("runs")
    db.create_collection("counter").put("n", {"n": 0})
    accounts, rows = db.create_collection("accounts"), db.create_collection("rows")
    accounts.put_many((str(n), {"balance": 0, "moves": 0}) for n in range(ACCOUNTS))
    rows.put_many((str(n), {"group": n % GROUPS, "a": 0, "b": 0, "text": ""}) for n in range(ROWS))
    rows.create_index("a")


@pytest.mark.slow
@pytest.mark.parametrize("seed", [1], indirect=True)
def test_every_effect_happens_exactly_once(durable, tls_mode, seed):
    files = (TESTS / "served/certificates" / name for name in ("ca.pem", "node.pem", "node.key"))
    tls = velocity.TLSConfig(*files)
    db = durable.open(share=True)
    fill(db)
    command = [sys.executable, __file__, json.dumps(durable.settings()), str(seed)]
    path = os.pathsep.join(map(str, [Path(velocity.__file__).parents[1], TESTS]))
    with (
        velocity.serve(db, "127.0.0.1:0", tls=tls) as server,
        velocity.connect(server.addresses[0], tls=tls, timeout=DEADLINE) as client,
        Program(command, stdout=subprocess.PIPE, env=os.environ | {"PYTHONPATH": path}) as second,
    ):
        assert int(second.stdout.readline()) == os.getpid()
        stress(db, client, seed=f"first {seed}")
    assert second.returncode == 0

    db, rounds = durable.reopen(), HANDLES * ROUNDS
    assert len(db["runs"]) == JOBS * rounds
    assert not any(db.queue("jobs").counts().values())
    assert db["counter"]["n"]["n"] == rounds
    assert sum(account["balance"] for account in db["accounts"].scan()) == 0
    assert sum(account["moves"] for account in db["accounts"].scan()) == 2 * rounds


if __name__ == "__main__":
    with velocity.open(**json.loads(sys.argv[1]), share=True, timeout=DEADLINE) as shared:
        print(shared.owner, flush=True)
        stress(shared, seed=f"second {sys.argv[2]}")
