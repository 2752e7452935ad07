"""Killed clients, time limits, unresponsive shards, and a failover in a growing cluster."""

import contextlib
import itertools
import os
import random
import signal
import sys
import threading
from collections import Counter
from concurrent.futures import ThreadPoolExecutor

import pymongo
import pytest

import velocity
from examples.sharded.servers import set_address
from support.mongodb import TIMEOUT, connect_impatiently, new_database, new_servers
from support.mongodb_relay import Fault, Relay, named
from support.processes.programs import Program
from support.waiting import DEADLINE, eventually, waitpid
from velocity import BatchOperation, UnavailableError
from velocity.py.mongodb.client.transactions import EXPIRIES_MAX

INC = {"$inc": {"n": 1}}
IDS = [f"k{n}" for n in range(40)]
LIFETIME = "transactionLifetimeLimitSeconds"


class Deployment:
    def __init__(self, servers, is_sharded):
        self.servers = servers
        if is_sharded:
            self.address = servers.sharded_cluster()
            self.shards = list(servers.shards.values())
        else:
            self.shards = servers.replica_set("rs")
            self.address = f"127.0.0.1:{self.shards[0]}"

    def on_shards(self, command):
        replies = []
        for port in self.shards:
            with self.servers.client(port) as client:
                replies.append(client.admin.command(command))
        return replies

    @contextlib.contextmanager
    def lifetime(self, seconds):
        self.on_shards({"setParameter": 1, LIFETIME: seconds})
        try:
            yield
        finally:
            self.on_shards({"setParameter": 1, LIFETIME: 60})

    def has_transactions(self):
        return any(each["transactions"]["currentOpen"] for each in self.on_shards("serverStatus"))


@pytest.fixture(scope="module", params=["set", pytest.param("sharded", marks=pytest.mark.slow)])
def deployment(request):
    with new_servers() as servers:
        yield Deployment(servers, request.param == "sharded")


@pytest.fixture
def url(deployment):
    with new_database(deployment.address) as url:
        yield url


@pytest.fixture
def counters(db):
    counters = db.create_collection("counters", consistency="strong")
    counters.put_many((id, {"n": 0}) for id in IDS)
    return counters


def increment(db, ids):
    db.batch([BatchOperation("update", "counters", id, INC) for id in ids])


@contextlib.contextmanager
def client_killed_before_its_commit(url):
    """Its transaction has written all documents."""
    program = (
        "import sys, velocity; db = velocity.connect(sys.argv[1], timeout=1000);"
        "db['counters'].update_where({}, {'$inc': {'n': 100}})"
    )
    with Relay(url) as relay:
        fault = relay.fault = Fault(named("commitTransaction"), "never", "hang")
        with Program([sys.executable, "-c", program, relay.url]) as client:
            eventually(lambda: fault.command or client.poll() is not None)
            client.kill()
        assert fault.command
        try:
            yield
        finally:
            relay.heal()


def failure_of(call):
    """On a busy machine, a call with a short timeout can fail before it meets the real obstacle."""
    with pytest.raises(UnavailableError) as caught:
        call()
    return str(caught.value)


def test_a_killed_client_blocks_only_writes_and_they_name_the_cause(deployment, url, counters):
    with deployment.lifetime(3600), client_killed_before_its_commit(url):
        assert counters["k0"]["n"] == 0 and counters.count({"n": 0}) == len(IDS)
        with connect_impatiently(url) as db:
            eventually(lambda: LIFETIME in failure_of(lambda: db["counters"].update("k0", INC)))
            eventually(lambda: LIFETIME in failure_of(lambda: increment(db, ["k1", "k2"])))
    assert counters.count({"n": {"$gte": 100}}) == 0


@pytest.mark.slow
def test_writes_continue_when_the_transaction_of_a_killed_client_expires(
    deployment, url, db, counters
):
    with deployment.lifetime(10), client_killed_before_its_commit(url):
        assert counters.update("k0", INC) == 2
        increment(db, IDS[1:])
        assert counters.count({"n": 1}) == len(IDS)


def test_a_batch_that_outlasts_the_servers_limit_names_it(deployment, url, counters):
    def delay(command):
        if "commitTransaction" in command:
            eventually(lambda: not deployment.has_transactions(), every=0.2)

    with Relay(url) as relay, velocity.connect(relay.url, timeout=TIMEOUT) as db:
        relay.fault = Fault(delay, "now")
        with deployment.lifetime(1), pytest.raises(UnavailableError, match=LIFETIME) as caught:
            increment(db, IDS)
    assert caught.value.outcome == "not-applied" and counters.count({"n": 0}) == len(IDS)


@pytest.mark.slow
def test_clear_reduces_a_range_that_outlasts_the_servers_limit(deployment, url, counters):
    counters.put_many((f"more{n}", {}) for n in range(100))
    commits = []

    def delay(command):
        if "commitTransaction" in command:
            commits.append(command)
            if len(commits) <= EXPIRIES_MAX:
                eventually(lambda: not deployment.has_transactions(), every=0.2)
            if len(commits) == EXPIRIES_MAX:
                deployment.on_shards({"setParameter": 1, LIFETIME: 60})

    with Relay(url) as relay, velocity.connect(relay.url, timeout=TIMEOUT) as db:
        relay.fault = Fault(delay, "now")
        with deployment.lifetime(2):
            db["counters"].clear()
    assert not counters and len(commits) >= 10


def handle_of(db):
    with contextlib.suppress(UnavailableError):
        return [db["counters"]]


@pytest.mark.slow
def test_calls_end_when_a_server_is_unresponsive(deployment, url, counters):
    calls = [
        lambda db, c: c.find({"n": 0}),
        lambda db, c: c.count(),
        lambda db, c: list(c.scan()),
        lambda db, c: c.get_many(IDS),
        lambda db, c: c.aggregate([{"$group": {"_id": "$n"}}]),
        lambda db, c: increment(db, IDS),
        lambda db, c: [c.update(id, INC) for id in IDS],
        lambda db, c: c.watch().next(DEADLINE),
        lambda db, c: db.stats(),
    ]
    shard = deployment.servers.processes[deployment.shards[-1]]
    with connect_impatiently(url) as db, ThreadPoolExecutor(len(calls)) as pool:
        handles = db, eventually(lambda: handle_of(db))[0]
        shard.send_signal(signal.SIGSTOP)
        try:
            waitpid(shard.pid, os.WUNTRACED)  # until all its threads have stopped
            for future in [pool.submit(call, *handles) for call in calls]:
                error = future.exception(DEADLINE)
                assert isinstance(error, UnavailableError) and "pool" not in str(error)
        finally:
            shard.send_signal(signal.SIGCONT)


class Load:
    """Increments counters, singly and in batches, and counts the outcomes by id."""

    def __init__(self, db):
        self.db, self.stop = db, threading.Event()
        self.outcomes = []

    def run(self, size):
        rng = random.Random(size)
        while not self.stop.wait(0.05):
            ids, outcome = rng.sample(IDS, size), "applied"
            try:
                increment(self.db, ids) if size > 1 else self.db["counters"].update(ids[0], INC)
            except UnavailableError as error:
                outcome = error.outcome
            self.outcomes += [(outcome, id) for id in ids]

    def wait_for_writes_of(self, ids):
        start = len(self.outcomes)
        eventually(lambda: sum(("applied", id) in self.outcomes[start:] for id in ids) >= 3, 0.1)


def grow_and_fail_over(servers, url, load):
    members = servers.replica_set("new", "--shardsvr", count=3)
    seeds = [f"127.0.0.1:{port}" for port in members]
    with pymongo.MongoClient(url) as router, pymongo.MongoClient(seeds) as shard:
        database = router.get_default_database()
        [name] = database.list_collection_names(filter={"name": {"$regex": "counters"}})
        router.admin.command("addShard", set_address("new", members))
        router.admin.command("configureCollectionBalancing", database[name].full_name, chunkSize=1)
        moved = shard[database.name][name]
        eventually(lambda: moved.count_documents({"_id": {"$in": IDS}}) >= 4, every=0.5)
        ids = moved.distinct("_id", {"_id": {"$in": IDS}})
        load.wait_for_writes_of(ids)
        servers.kill(shard.primary[1])
    load.wait_for_writes_of(ids)


@pytest.mark.slow
def test_no_write_or_change_is_lost_when_a_shard_is_added_and_its_primary_is_killed():
    with new_servers() as servers, ThreadPoolExecutor() as pool:
        url = f"mongodb://{servers.sharded_cluster()}/shop"
        with velocity.connect(url, timeout=TIMEOUT) as db:
            counters, load = db.create_collection("counters"), Load(db)
            counters.put_many((id, {"n": 0}) for id in IDS)
            for n in range(8):  # the balancer moves data only if the shards differ by 3 MB
                counters.put_many((f"filler{n}.{m}", {"text": "x" * 20_000}) for m in range(100))
            changes = counters.watch()
            reader = pool.submit(list, itertools.takewhile(lambda each: each.id != "end", changes))
            writers = [pool.submit(load.run, size) for size in (1, 3)]
            try:
                grow_and_fail_over(servers, url, load)
            finally:
                load.stop.set()
            for writer in writers:
                writer.result(DEADLINE)
            counters.put("end", {})
            events, outcomes = reader.result(DEADLINE), Counter(load.outcomes)
            for id, stored in zip(IDS, counters.get_many(IDS)):
                assert 0 <= stored["n"] - outcomes["applied", id] <= outcomes["unknown", id]
                seen = [each.document["n"] for each in events if each.id == id]
                assert seen == list(range(1, stored["n"] + 1))
            assert {each.id for each in events} <= set(IDS), "moved documents are not changes"
