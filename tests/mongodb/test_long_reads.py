"""Cursors and scans keep their position, and their work does not depend on what they do not read."""

import io
import math
import os
from contextlib import contextmanager, redirect_stdout, suppress
from datetime import UTC, date, datetime
from decimal import Decimal
from itertools import islice
from random import Random

import pytest

import velocity
from examples.sharded.servers import set_address
from support.mongodb import TIMEOUT, new_servers
from support.mongodb_traffic import received
from support.seeds import SEED
from support.waiting import eventually
from velocity.py.language.expressions.sort import sort_key
from velocity.py.tools.cli import main
from velocity.py.tools.console.descriptions import describe_collection

CASES = int(os.environ.get("VELOCITY_TEST_CASES", "25"))
SIZE = 2000
IDS = [f"{n:04}" for n in range(SIZE)]
SCALARS = [
    None, math.nan, -math.inf, 0, 1, 1.0, Decimal("1.5"), "", "a", False, True, date(2026, 1, 1),
    datetime(2026, 1, 1), datetime(2026, 1, 1, tzinfo=UTC),
]  # fmt: skip
LISTS = [*SCALARS, [], [], [None], [0, "a"], [1, 2], [True, math.nan]]
ANY = [*LISTS, b"b", b"aa", {"x": 1}, {"x": "a"}, [[1]], [{"x": 2}, {}]]
INEXACT = {"$expr": {"$eq": [{"$bitAnd": ["$w", 1]}, 0]}}  # only our engine evaluates it


class Cluster:
    def __init__(self, servers):
        self.servers, self.url = servers, f"mongodb://{servers.sharded_cluster()}/shop"
        self.router = int(self.url.removesuffix("/shop").rpartition(":")[2])
        self.clients = [servers.client(port) for port in (self.router, *servers.shards.values())]

    def on_shards(self, command):
        return [each.admin.command(command) for each in self.clients[1:]]

    def lose_cursors(self):
        """Do what the timeout of idle cursors does. Return their number."""
        router = self.clients[0]
        stage = {"$currentOp": {"idleCursors": True, "localOps": True}}
        idle = list(router.admin.aggregate([stage, {"$match": {"type": "idleCursor"}}]))
        for each in idle:
            database, _, name = each["ns"].partition(".")
            router[database].command("killCursors", name, cursors=[each["cursor"]["cursorId"]])
        return len(idle)

    @contextmanager
    def examining(self, most):
        def examined():
            replies = self.on_shards("serverStatus")
            return sum(each["metrics"]["queryExecutor"]["scannedObjects"] for each in replies)

        before = examined()
        yield
        assert examined() - before <= most


@pytest.fixture(scope="module")
def cluster():
    with new_servers("enableTestCommands=1") as servers:
        cluster = Cluster(servers)
        yield cluster
        for each in cluster.clients:
            each.close()


@pytest.fixture(scope="module")
def db(cluster):
    with velocity.connect(cluster.url, timeout=TIMEOUT) as db:
        yield db


@pytest.fixture(scope="module")
def events(db):
    events = db.create_collection("events", consistency="strong")
    for fields in ("at", "tie", ["o.x", "o.y"]):
        events.create_index(fields)
    events.put_many(
        (id, {"at": n, "tie": n // 1000, "o": {"x": 0, "y": n}}) for n, id in enumerate(IDS)
    )
    return events


def interrupted(cluster, cursor, every):
    found = []
    while some := cursor.fetchmany(every):
        found += some
        cluster.lose_cursors()
    return found


@pytest.mark.parametrize("indexes", [[], ["s", "l", "o.x", "any", ["tie", "-l"]]], ids=len)
def test_resumed_cursors_equal_the_embedded_engine(cluster, db, indexes):
    random, name = Random(SEED + len(indexes)), f"mixed{len(indexes)}"
    with velocity.open() as embedded:
        ours, theirs = (each.create_collection(name) for each in (embedded, db))
        for fields in indexes:
            ours.create_index(fields)
            theirs.create_index(fields)
        choices = {"tie": [0, 1], "s": SCALARS, "l": LISTS, "any": ANY}
        choices["o"] = [{"x": each, "y": random.choice(SCALARS)} for each in SCALARS]
        for id in IDS[:130]:
            with suppress(velocity.SchemaError):  # it cannot be indexed
                ours[id] = {k: random.choice(v) for k, v in choices.items() if random.randrange(9)}
        theirs.put_many((each.id, each.to_dict()) for each in ours.values())
        paths = ["tie", "s", "l", "any", "any.x", "l.x", "o.x", "o.y", "l.0", "_id"]
        filters = [{}, {}, {"tie": 1}, {"l": {"$ne": 0}}, {"l": {"$gte": 0}}, {"any.0": None}]
        for _ in range(CASES):
            chosen = random.sample(paths, random.choice([0, 1, 1, 2, 2, 3]))
            sort = [(path, random.choice([1, -1])) for path in chosen]
            limit, offset = random.choice([None, None, 70]), random.choice([0, 0, 7, 101])
            case = {
                "filter": random.choice(filters),
                "sort": sort,
                "limit": limit,
                "offset": offset if sort else 0,
            }
            found = interrupted(cluster, theirs.cursor(**case, batch_size=20), 20)
            keys = [
                [sort_key({**each.fields, "_id": each.id}, sort) for each in documents]
                for documents in (found, ours.find(**case))
            ]
            assert keys[0] == keys[1], case
            assert len({d.id for d in found} & {d.id for d in ours.find(case["filter"])}) == len(
                found
            )


@pytest.mark.parametrize("sort", [None, "x", "-x"])
def test_a_resumed_cursor_repeats_no_list_that_matches_a_later_range(cluster, db, sort):
    items = db.create_collection(f"lists{sort}")
    items.create_index("x")
    items.put_many(
        (id, {"x": [-1, n % 3, 5] if n % 7 else [n % 3]}) for n, id in enumerate(IDS[:300])
    )
    cursor = items.cursor({"x": {"$gte": 0}}, sort=sort, batch_size=20)
    found = cursor.fetchmany(30)
    assert cluster.lose_cursors()
    assert sorted(each.id for each in [*found, *cursor]) == IDS[:300]


@pytest.mark.parametrize("sort", [["-at", "_id"], ["at", "-tie"]], ids=str)
def test_an_index_on_the_first_field_limits_a_sort(cluster, events, sort):
    wanted = sorted(IDS, reverse=sort[0] == "-at")
    stage = {"$sort": {each.lstrip("-"): -1 if each[0] == "-" else 1 for each in sort}}
    with cluster.examining(400):
        assert [each.id for each in events.find(sort=sort, limit=5, offset=3)] == wanted[3:8]
        assert events.explain(sort=sort, limit=5)["documents_examined"] < 20
        assert events.aggregate([stage, {"$limit": 1}, {"$unset": "o"}])[0]["_id"] == wanted[0]
        cursor = events.cursor(sort=sort, batch_size=20)
    assert [each.id for each in cursor] == wanted


def test_limited_sorts_of_all_types_equal_the_embedded_engine(db):
    documents = {f"{n:02}": {"s": each} for n, each in enumerate(2 * SCALARS)} | {"0": {}, "z": {}}
    with velocity.open() as embedded:
        both = [each.create_collection("limited") for each in (embedded, db)]
        for each in both:
            each.create_index("s")
            each.put_many(documents)
        for sort in (["-s", "_id"], ["s", "-_id"]):
            for offset in range(len(documents)):
                ours, theirs = (
                    [d.id for d in each.find({}, sort=sort, limit=1, offset=offset)]
                    for each in both
                )
                assert theirs == ours, (sort, offset)


@pytest.mark.parametrize(
    ("values", "index"),
    [(SCALARS, ["v"]), (LISTS, ["v"]), (ANY, ["v"]), ([0, 1, None], ["v", "-w"])],
    ids=["scalars", "lists", "any", "compound"],
)
def test_ties_of_all_sizes_equal_the_embedded_engine(cluster, db, request, values, index):
    random, name = Random(SEED), f"ties{request.node.callspec.id}"
    weights = [random.choice([1, 1, 4, 30]) for _ in values]
    with velocity.open() as embedded:
        ours, theirs = (each.create_collection(name) for each in (embedded, db))
        for id, value in zip(IDS, random.choices(values, weights, k=200)):
            ours[id] = {"w": random.randrange(3)} | ({"v": value} if random.randrange(20) else {})
        theirs.put_many(ours.values())
        theirs.create_index(index)
        for _ in range(CASES):
            case = {
                "filter": random.choice([{}, {}, {"w": {"$ne": 0}}, {"v": {"$ne": 1}}, INEXACT]),
                "sort": random.choice(["v", "-v", "-v", ["-v", "w"], ["v", "w"], ["v", "-_id"]]),
                "limit": random.choice([None, 1, 5, 70]),
                "offset": random.choice([0, random.randrange(200)]),
            }
            wanted = [each.id for each in ours.find(**case)]
            assert [each.id for each in theirs.find(**case)] == wanted, case
            found = interrupted(cluster, theirs.cursor(**case, batch_size=20), 120)
            assert [each.id for each in found] == wanted, case


@pytest.mark.parametrize(("offset", "limit"), [(990, 20), (1500, 5), (300, 1200), (999, None)])
def test_a_page_can_start_and_end_in_large_ties(events, offset, limit):
    wanted = (IDS[1000:] + IDS[:1000])[offset:][:limit]
    for read in (events.find, events.cursor):
        assert [each.id for each in read(sort="-tie", offset=offset, limit=limit)] == wanted


@pytest.mark.parametrize(("limit", "most"), [(5, 100), (1001, SIZE + 100)])
def test_a_later_limit_ends_the_scan_of_an_index_that_is_read_backwards(cluster, db, limit, most):
    readings = db.create_collection(f"readings{limit}", shard=False)
    readings.create_index("at")
    readings.put_many((f"{n:04}", {"at": n // 2}) for n in range(3 * limit + 200))
    pipeline = [{"$sort": {"at": -1}}, {"$project": {"at": 1}}, {"$limit": limit}]
    with cluster.examining(most):
        found = [int(each["_id"]) for each in readings.aggregate(pipeline)]
    assert found == sorted(range(3 * limit + 200), key=lambda n: -(n // 2))[:limit]


def test_a_transaction_counts_only_when_its_total_is_read(cluster, db, events):
    with cluster.examining(100), db.transaction() as tx:
        tx.put("events", "new", {"at": -1})
        page = tx.find("events", {"at": {"$gte": -1}}, sort="at", limit=2)
    try:
        assert page.total == SIZE + 1
    finally:
        events.delete("new")


SORTS = [None, "-_id", "at", "-at", "tie", "-tie", ["o.x", "o.y"], ["-o.x", "-o.y"]]


@pytest.mark.parametrize("sort", SORTS, ids=str)
def test_the_first_batch_and_each_resumption_examine_few_documents(cluster, events, sort):
    with cluster.examining(100):
        assert len(events.find(sort=sort, limit=5)) == 5
        cursor = events.cursor(sort=sort, batch_size=20)
    assert cluster.lose_cursors() == 1
    with cluster.examining(2 * SIZE):
        found = [each.id for each in interrupted(cluster, cursor, 200)]
    if sort == "-tie":
        assert found == IDS[1000:] + IDS[:1000]
    else:
        assert found == sorted(IDS, reverse="-" in str(sort))


def test_deep_pages(cluster, events):
    with cluster.examining(50):
        assert events.find({"at": {"$gte": 1900}}, sort="at", limit=5)[0].id == "1900"
    with received() as documents:
        assert events.find(sort=["o.x", "o.y"], limit=5, offset=1900)[0].id == "1900"
    assert len(documents) == 6


def test_a_pipeline_resumes(cluster, events):
    pipeline = [{"$match": {"at": {"$gte": 0}}}, {"$sort": {"at": 1}}, {"$project": {"at": 1}}]
    found = interrupted(cluster, events.aggregate_cursor(pipeline, batch_size=100), 500)
    assert [each["_id"] for each in found] == IDS


@pytest.mark.parametrize("words", ["find events", 'aggregate events [{"$sort":{"at":1}}]'])
def test_a_command_prints_while_it_reads_and_resumes(cluster, events, words):
    lost = []

    class Output(io.StringIO):
        def write(self, text):
            if not lost:
                lost.append(cluster.lose_cursors())
            return super().write(text)

    with redirect_stdout(Output()) as output:
        assert main([*words.split(), "--connect", cluster.url, "--timeout", str(TIMEOUT)]) == 0
    lines = output.getvalue().splitlines()
    assert lost == [1] and len(lines) == len(set(lines)) == SIZE


@pytest.mark.slow
def test_a_cursor_hides_a_document_that_expires_after_it_was_opened(db):
    sessions = db.create_collection("sessions", shard=False)
    sessions.put_many((id, {}) for id in IDS[:100])
    sessions.put("last", {}, ttl=1)
    cursor = sessions.cursor(batch_size=20)
    eventually(lambda: "last" not in sessions)
    assert [each.id for each in cursor] == IDS[:100]
    db.drop_collection("sessions")  # `stats` would read it until the expired document is removed


@pytest.mark.parametrize("sort", [None, "at"])
def test_a_cursor_ends_beside_inserts_and_repeats_no_moved_document(cluster, db, sort):
    items, found = db.create_collection(f"busy{sort}", shard=False), []
    items.create_index("at")
    items.put_many((id, {"at": n}) for n, id in enumerate(IDS[:100]))
    cursor = items.cursor(sort=sort, batch_size=20)
    while len(found) < 1000 and (some := cursor.fetchmany(20)):
        found += [each.id for each in some]
        items.put_many((each.id, {"at": each["at"] + 50}) for each in some)
        new = range(2 * len(found) + 100, 2 * len(found) + 140)
        items.put_many((f"{-n if sort else n:04}", {"at": n}) for n in new)
        cluster.lose_cursors()
    assert cursor.closed and len(set(found)) == len(found) and set(found) >= set(IDS[:100])


@contextmanager
def delayed(cluster, events, milliseconds):
    data = {"failCommands": ["find", "getMore"], "failInternalCommands": True}
    data |= {"namespace": events._source.documents.full_name}
    data |= {"blockConnection": True, "blockTimeMS": milliseconds}
    cluster.on_shards({"configureFailPoint": "failCommand", "mode": "alwaysOn", "data": data})
    try:
        yield
    finally:
        cluster.on_shards({"configureFailPoint": "failCommand", "mode": "off"})


@pytest.mark.slow
def test_the_timeout_limits_each_batch(cluster, events):
    with delayed(cluster, events, 100):
        assert len(list(events.cursor(batch_size=40, timeout=2))) == SIZE
    cursor = events.cursor(batch_size=40, timeout=1)
    with delayed(cluster, events, 2000):
        for read in (lambda: list(cursor), lambda: events.cursor(timeout=0.1)):
            with pytest.raises(velocity.QueryTimeoutError):
                read()


def test_listing_reads_no_documents(cluster, db, events):
    with cluster.examining(100):  # the catalog and the routing tables
        assert describe_collection(events)["documents"] == len(events) == SIZE
        assert events and "2,000 documents" in events._repr_html_()
        assert db.stats().documents >= SIZE and db.metrics()


@pytest.mark.parametrize("reverse", [False, True])
def test_a_scan_keeps_its_page_beside_writes_outside_it(db, reverse):
    old, new = (db.create_collection(name, if_not_exists=True) for name in ("old", "new"))
    old.put_many((id, {"n": 0}) for id in IDS[:30])
    scan = old.scan(reverse=reverse)
    next(scan)
    with received() as documents:
        for each in islice(scan, 5):
            new.put(IDS[15], each.to_dict())
            old.update(each.id, {"$inc": {"n": 1}})
            old.update_where({"_id": each.id}, {"seen": True})
            old.put_many({each.id: {"written": True}})
    assert [each["n"] for each in documents if "n" in each] == [
        1
    ] * 5  # those that put_many has replaced
    old.update(IDS[15], {"n": 7})
    assert sum(each["n"] for each in scan) == 7


def begun(events):
    reads = [events.scan(), events.cursor({"at": {"$gte": 0}}, sort="at", batch_size=100)]
    assert [next(each).id for each in reads] == [IDS[0]] * 2
    return reads


@pytest.mark.slow
def test_reads_outlast_a_restart_of_the_router(cluster, events):
    for read in begun(events):
        cluster.servers.restart(cluster.router)
        assert [each.id for each in read] == IDS[1:]


@pytest.mark.slow
def test_reads_outlast_a_failover_that_is_longer_than_the_timeout():
    with new_servers() as servers:
        ports = servers.replica_set("rs", count=3)
        url = f"mongodb://{set_address('rs', ports).partition('/')[2]}/shop"
        with velocity.connect(url, timeout=TIMEOUT) as db:
            db.create_collection("events").put_many((id, {"at": n}) for n, id in enumerate(IDS))
            client = db._backend.connection.client
            eventually(lambda: len(client.secondaries) == 2)
            db._backend.connection.timeout = 1
            reads = begun(db["events"])
            servers.kill(client.primary[1])
            for read in reversed(reads):
                assert [each.id for each in read] == IDS[1:]
