"""Calls finish with a majority of a replica set, and end without one."""

import signal
from concurrent.futures import ThreadPoolExecutor
from contextlib import contextmanager, suppress

import pytest

import velocity
from support.copying import contents, fill
from support.interleaving import after
from support.mongodb import TIMEOUT, connect_impatiently, new_servers
from support.mongodb_dumps import stored_database
from support.waiting import DEADLINE, eventually
from velocity import Schema, UnavailableError
from velocity.py.mongodb.definitions import catalog
from velocity.py.mongodb.schema_changes.job import MongoJob

pytestmark = pytest.mark.slow


def start_set(servers, name, *options, has_arbiter):
    """Start a primary and a secondary, and a third member. Return their ports in this order."""
    ports = servers.members(name, *options, count=3)
    members = [
        {"_id": n, "host": f"127.0.0.1:{port}", "priority": int(n == 0)}
        for n, port in enumerate(ports)
    ]
    members[2]["arbiterOnly"] = has_arbiter
    for port in ports:
        servers.client(port).close()
    with servers.client(ports[0]) as client:
        settings = {"electionTimeoutMillis": 3000, "heartbeatIntervalMillis": 500}
        configuration = {"_id": name, "members": members, "settings": settings}
        client.admin.command("replSetInitiate", configuration)
        eventually(lambda: client.admin.command("hello")["isWritablePrimary"], every=0.1)
    return ports


@contextmanager
def deployment(has_router, has_arbiter):
    """Yield the servers, a database's URL, and the ports of the set that stores it."""
    with new_servers() as servers:
        if not has_router:
            ports = start_set(servers, "rs", has_arbiter=has_arbiter)
            yield servers, f"mongodb://127.0.0.1:{ports[0]}/shop", ports
            return
        [config] = servers.replica_set("config", "--configsvr")
        router = servers.start("mongos", "--configdb", f"config/127.0.0.1:{config}")
        ports = start_set(servers, "rs", "--shardsvr", has_arbiter=has_arbiter)
        with servers.client(router) as client:
            # A shard with an arbiter requires an explicit default.
            client.admin.command("setDefaultRWConcern", defaultWriteConcern={"w": 1})
            client.admin.command("addShard", f"rs/127.0.0.1:{ports[0]}")
        yield servers, f"mongodb://127.0.0.1:{router}/shop", ports


@contextmanager
def paused(servers, port):
    servers.processes[port].send_signal(signal.SIGSTOP)
    try:
        yield
    finally:
        servers.processes[port].send_signal(signal.SIGCONT)


def in_time(call):
    """Return the result of a call, which must end before the deadline."""
    pool = ThreadPoolExecutor(1)
    try:
        return pool.submit(call).result(DEADLINE)
    finally:
        pool.shutdown(wait=False)


def check_copy(db):
    with velocity.open() as source:
        fill(source)
        velocity.copy(source, db)
        assert contents(source).items() <= contents(db).items()


def check_lock(db):
    with db.lock("report"):
        pass


def check_watch(db):
    with db["items"].watch() as changes:
        db["items"].put("seen", {"n": -1})
        assert changes.next(DEADLINE).id == "seen"


def reopen_queue(db):
    db["jobs"]._source.documents.drop_index("queue_claims")
    assert db.queue("jobs").claim().body == "first"


CALLS = [
    lambda db: db.queue("jobs").put("second", key="k"),
    lambda db: db.queue("jobs").configure(key_limit=2),
    reopen_queue,
    check_lock,
    lambda db: db["items"].create_index("n", unique=True),
    lambda db: db["items"].update_where({"n": 50}, {"m": 1}, upsert=True),
    lambda db: db["items"].evolve(Schema().add_field("m", "int", default=0)),
    check_watch,
    lambda db: db["items"].drop_index("n_1"),
    lambda db: db["items"].migrate_types({"n": "decimal"}),
    lambda db: db.rename_collection("items", "renamed"),
    lambda db: db.snapshot()["renamed"].count(),
    lambda db: db.drop_collection("renamed"),
    check_copy,
    lambda db: db.compact(),
]


def fill_shop(db):
    db.create_collection("items").put_many({str(n): {"n": n} for n in range(10)})
    db.queue("jobs").put("first")


@pytest.mark.parametrize(
    ("has_router", "has_arbiter"),
    [(False, False), (False, True), (True, False)],
    ids=["set", "arbiter", "router"],
)
def test_calls_finish_while_one_member_is_down(has_router, has_arbiter):
    with (
        deployment(has_router, has_arbiter) as (servers, url, ports),
        velocity.connect(url, timeout=TIMEOUT) as db,
    ):
        fill_shop(db)
        servers.kill(ports[2])
        for call in CALLS:
            in_time(lambda call=call: call(db))


@pytest.mark.parametrize("has_router", [False, True], ids=["set", "router"])
def test_calls_end_while_only_the_arbiter_supports_the_primary(has_router):
    def check_end(call):
        with pytest.raises(UnavailableError):
            in_time(call)

    def pause_secondary():
        servers.processes[secondary].send_signal(signal.SIGSTOP)

    with deployment(has_router, has_arbiter=True) as (servers, url, (_, secondary, _)):
        with velocity.connect(url, timeout=TIMEOUT) as db:
            fill_shop(db)
        with connect_impatiently(url) as db:
            items = db["items"]
            with after(MongoJob, "_check", pause_secondary):  # the index build is next
                check_end(lambda: items.create_index("n"))
            with paused(servers, secondary):
                check_end(lambda: db.queue("jobs").put("second"))
                check_end(lambda: db.create_collection("more"))
                with suppress(UnavailableError):  # a router reads the latest state
                    in_time(lambda: items.find({"n": 1}))
                check_end(lambda: items.evolve(Schema().add_field("n", "int")))
        with velocity.connect(url, timeout=TIMEOUT) as db, stored_database(url) as stored:
            db["items"].put("replicated", {"n": 10})
            assert not list(stored[catalog.CATALOG].find({"lease.token": {"$gt": ""}}))
            in_time(lambda: db["items"].create_index("n"))
            assert db["items"].explain({"n": 1})["index"] == ["n_1"]
