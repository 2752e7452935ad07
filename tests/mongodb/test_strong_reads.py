"""Strong reads wait for no periodic flush of a journal, and a deposed primary cannot serve one."""

import signal
import time
from contextlib import ExitStack

import pymongo
import pytest

import velocity
from support.mongodb import TIMEOUT, connect_impatiently, new_database, new_servers
from support.mongodb_traffic import exchanged
from support.queues import HOUR

INTERVAL = 500  # milliseconds between the periodic flushes, which is MongoDB's maximum
REPEATS = 5


def read_in_transaction(db, read):
    with db.transaction() as tx:
        read(tx)


READS = {
    "get": lambda db: db["c"].get("a"),
    "get of a missing id": lambda db: db["c"].get("missing"),
    "in": lambda db: "a" in db["c"],
    "get_many": lambda db: db["c"].get_many(list("abcdef")),
    "find": lambda db: db["c"].find({"n": 1}),
    "find_one by id": lambda db: db["c"].find_one({"_id": "a"}),
    "count": lambda db: db["c"].count({"n": 1}),
    "len": lambda db: len(db["c"]),
    "scan": lambda db: list(db["c"].scan()),
    "aggregate": lambda db: db["c"].aggregate([{"$group": {"_id": "$n"}}]),
    "get in a transaction": lambda db: read_in_transaction(db, lambda tx: tx.get("c", "a")),
    "find in a transaction": lambda db: read_in_transaction(db, lambda tx: tx.find("c", {"n": 1})),
    "a job": lambda db: db.queue("jobs").get("job"),
    "a lock": lambda db: db.lock("report").locked(),
    "a lock that is held": lambda db: db.lock("report").acquire(0),
}


@pytest.fixture(scope="module", params=["replica_set", "router"])
def slow_journals(request):
    """A client of servers that rarely flush their journals unless they are asked to."""
    with new_servers(f"journalCommitInterval={INTERVAL}") as servers, ExitStack() as stack:
        if request.param == "router":
            address = servers.sharded_cluster()
        else:
            address = f"127.0.0.1:{servers.replica_set('rs')[0]}"
        db = stack.enter_context(velocity.connect(f"mongodb://{address}/shop", timeout=TIMEOUT))
        db.create_collection("c", consistency="strong").put_many((id, {"n": 1}) for id in "abcdef")
        db.create_collection("noise")
        db.queue("jobs").put(None, id="job")
        assert db.lock("report", lease=HOUR).acquire(0, renew=False)
        yield db


def seconds(call):
    began = time.monotonic()
    call()
    return time.monotonic() - began


@pytest.mark.slow
@pytest.mark.parametrize("name", READS)
def test_a_strong_read_does_not_wait_for_the_periodic_flush(slow_journals, name):
    """Each write leaves one shard behind. A read that waits then takes most of the interval."""
    db = slow_journals
    for _ in range(REPEATS):  # the machine may be busy
        writes, reads = [], []
        for id in "abcdef":
            writes.append(seconds(lambda id=id: db["noise"].put(id, {})))
            reads.append(seconds(lambda: READS[name](db)))
        if (excess := sorted(reads)[-2] - 4 * max(writes)) < INTERVAL / 2000:
            break
    assert excess < INTERVAL / 2000


def test_a_set_of_one_member_serves_a_strong_get_in_one_round_trip(replica_set):
    with new_database(replica_set) as url, velocity.connect(url, timeout=TIMEOUT) as db:
        strong = db.create_collection("strong", consistency="strong")
        strong.put("a", {"n": 1})
        with exchanged() as seen:
            assert strong["a"]["n"] == 1 and "a" in strong and strong.get("missing") is None
    assert (seen.names, seen.concerns) == (["find"] * 3, {"majority"})


@pytest.mark.slow
def test_a_strong_get_notices_that_the_set_has_grown_before_the_driver_does():
    with new_servers() as servers:
        [port], [added] = servers.replica_set("rs"), servers.members("rs")
        servers.client(added).close()
        rarely = f"serverMonitoringMode=poll&heartbeatFrequencyMS={1000 * HOUR}"
        url = f"mongodb://127.0.0.1:{port}/shop?{rarely}"
        with velocity.connect(url, timeout=TIMEOUT) as db, servers.client(port) as client:
            db.create_collection("strong", consistency="strong").put("a", {"n": 1})
            configuration = client.admin.command("replSetGetConfig")["config"]
            configuration["version"] += 1
            configuration["members"].append({"_id": 1, "host": f"127.0.0.1:{added}"})
            client.admin.command("replSetReconfig", configuration)
            with exchanged() as seen:
                assert db["strong"]["a"]["n"] == 1
    assert seen.names == ["find", "find", "commitTransaction"]


@pytest.mark.slow
def test_a_primary_without_a_majority_serves_no_strong_read():
    """For all that it knows, the others have elected a primary and accepted writes."""
    with new_servers() as servers:
        ports = servers.replica_set("rs", count=3)
        url = "mongodb://" + ",".join(f"127.0.0.1:{port}" for port in ports) + "/shop"
        with pymongo.MongoClient(url, timeoutMS=1000 * TIMEOUT) as client:
            configuration = client.admin.command("replSetGetConfig")["config"]
            configuration["version"] += 1
            configuration["settings"]["electionTimeoutMillis"] = 1000 * HOUR
            client.admin.command("replSetReconfig", configuration)
            secondaries = [servers.processes[port] for port in ports if port != client.primary[1]]
        with velocity.connect(url, timeout=TIMEOUT) as db:
            db.create_collection("strong", consistency="strong").put("a", {"n": 1})
            db.create_collection("local").put("a", {"n": 1})
        with connect_impatiently(url) as db:
            for each in secondaries:
                each.send_signal(signal.SIGSTOP)
            for read in (
                lambda: db["strong"].get("a"),
                lambda: db["strong"].insert("a", {}),
                lambda: db["strong"].update("missing", [{"$set": {"n": 2}}]),
                lambda: read_in_transaction(db, lambda tx: tx.get("strong", "a")),
            ):
                with pytest.raises(velocity.UnavailableError):
                    read()
            with velocity.connect(url, timeout=TIMEOUT) as patient:
                assert patient["local"]["a"]["n"] == 1
                secondaries[0].send_signal(signal.SIGCONT)
                assert patient["strong"]["a"]["n"] == 1
