"""No argument of any write stops a node, or makes the replicas differ."""

import dataclasses
import re
import threading
from datetime import datetime, timedelta, timezone
from decimal import Decimal

import pytest

import velocity
import velocity.aio
from support.cluster.clusters import Cluster
from support.waiting import DEADLINE, eventually, run_async
from velocity import BatchOperation as Op
from velocity import Compare
from velocity.py.api.methods import METHODS, Access, Target

pytestmark = pytest.mark.filterwarnings("ignore::velocity.UsageWarning")

HUGE = 10**400
CYCLE = {}
CYCLE["deep"] = CYCLE
PATHS = ["a." * 2000 + "a", "tags.999999999"]  # an update with these fails only on its document
HOSTILE = [
    None, -1, 2**63, HUGE, float("nan"), "", "\ud800", *PATHS, b"x",
    ".replica", [[]], {1: 2}, {"$each": 5}, {"x", "y"}, CYCLE, object(), re.compile("a"),
    timedelta.max, datetime.max.replace(tzinfo=timezone(-timedelta(hours=23))),
]  # fmt: skip
DOCUMENT = {"n": 1.5, "tags": ["x"]}
UPDATE = {"$inc": {"n": 1}, "$addToSet": {"tags": "y"}, "$max": {"m": 1}, "$set": {"s": 1}}
INC = {"$inc": {"n": 1}}
BY_ID = {"id": "a", "fields": {"n": 1}, "ttl": 3600, "consistency": None}
JOBS = [["j", {"body": 1, "priority": 0}]]

# Valid arguments of each write, by keyword or by position, for the collection "c" with DOCUMENT.
VALID = {
    "add": {"fields": {"n": 1}},
    "insert": BY_ID | {"id": "b"},
    "put": BY_ID,
    "replace": BY_ID,
    "update": BY_ID | {"fields": UPDATE, "array_filters": None},
    "insert_many": {"pairs": [("b", {"n": 1})], "ttl": 3600},
    "put_many": {"pairs": [("a", {"n": 1})], "ttl": 3600},
    "delete": ["a"],
    "delete_many": [["a"]],
    "compare_and_swap": ["a", {"n": 1.5}, {"n": 2}, None, False, 3600],
    "__setitem__": ["a", {"n": 1}],
    "__delitem__": ["a"],
    "pop": ["a"],
    "popitem": [],
    "setdefault": ["b", {"n": 1}],
    "clear": [],
    "find_one_and_update": {"filter": {"n": 1.5}, "update": INC, "sort": "n", "ttl": 3600},
    "find_one_and_delete": [{"n": {"$in": [1.5]}}, "n"],
    "update_where": {"filter": {"n": 1.5}, "fields": INC, "limit": 1},
    "delete_where": {"filter": {"n": 1.5}, "limit": 2},
    "put_arrow": [None],
    "evolve": [velocity.Schema().add_field("m", "int", default=1).to_dict()],
    "create_index": [["n"], False, {"n": {"$gt": 1}}, "index"],
    "drop_index": ["index"],
    "migrate_types": [{"n": "decimal"}],
    "create_collection": {"name": "d", "schema": None, "consistency": "strong"},
    "rename_collection": ["c", "d"],
    "drop_collection": ["c"],
    "batch": [[Op("put", "c", "b", {"n": 1}), Op("update", "c", "a", INC, 3600)]],
    "transact": [[Compare("c", "a", {"n": 1.5})], [Op("update", "c", "a", INC)], []],
    "commit": [[["merge", ["c", 0], "a", {"n": 1}, [1, 1, 0], None]]],
    "revalidate": [[["unchanged", ["c", 0], None, {"written": [], "searches": []}, None, None]]],
    "backfill": ["a", {"n": 1.5}, {"m": 1}],
    "load": [[]],
    "expire": [],
    "queue_put": [JOBS, 0, 0, 0],
    "queue_take": [[], 1, 10**12, 5, 7, False, "worker", True],
    "queue_apply": [1, [["a", 7, {"error": "no"}]], -1, 10**9],
    "queue_enable": ["key", True],
}
WRITES = [each for each in METHODS.values() if each.access is Access.WRITE and each.wire]


def variants(value, hostile, keys=False):
    """Yield copies of a container in which one part, at any depth, is `hostile`."""
    if dataclasses.is_dataclass(value):
        yield from (type(value)(**each) for each in variants(vars(value), hostile))
    elif isinstance(value, dict):
        for key, item in value.items():
            yield from (value | {key: each} for each in (hostile, *variants(item, hostile, True)))
            if keys and isinstance(hostile, (str, int)):
                yield {hostile if name == key else name: it for name, it in value.items()}
    elif isinstance(value, (list, tuple)):
        for at, item in enumerate(value):
            for each in (hostile, *variants(item, hostile, True)):
                yield type(value)([*value[:at], each, *value[at + 1 :]])


@pytest.fixture
def cluster(tmp_path, request):
    with Cluster(tmp_path, 2, timeout=DEADLINE, **getattr(request, "param", {})) as cluster:
        nodes = [db._backend.node for db in cluster.nodes.values()]
        eventually(lambda: all(each.replica.members.version > 1 for each in nodes))
        cluster.follower = next(each.name for each in nodes if each.leader != each.name)
        yield cluster
        assert [each.failure for each in nodes] == [None, None]


@pytest.fixture(params=["node", "client"])
def db(cluster, request):
    """A follower, or its client."""
    if request.param == "node":
        yield cluster.nodes[cluster.follower]
    else:
        with velocity.connect(cluster.addresses[cluster.follower], timeout=DEADLINE) as client:
            yield client


def applied(cluster):
    return cluster.nodes[cluster.follower]._backend.node.replica.applied


def reset(db, level):
    if list(db) != ["c"] or db["c"].indexes or db["c"].schema:
        for name in db:
            db.drop_collection(name)
        db.create_collection("c", consistency=level)
    if [(each.id, each.fields) for each in db["c"].scan()] != [("a", DOCUMENT)]:
        db["c"].clear()
        db["c"].put("a", DOCUMENT)


def test_every_write_has_arguments():
    assert VALID.keys() == {each.name for each in WRITES}


@pytest.mark.slow
@pytest.mark.parametrize("level", ["strong", "eventual"])
@pytest.mark.parametrize("method", WRITES, ids=lambda each: each.name)
def test_hostile_arguments(cluster, method, level):
    """Through the public method on a node, and as a request that no client library has checked."""
    db, valid = cluster.nodes[cluster.follower], VALID[method.name]
    reset(db, level)
    if method.name in ("commit", "revalidate"):
        valid = [[[kind, ["c", db["c"]._wire_number], *rest] for kind, _, *rest in valid[0]]]
    on_collection = method.target is Target.COLLECTION

    def public(*args, **kwargs):
        method.invoke(db["c"] if on_collection else db, *args, **kwargs)

    def request(*args, **kwargs):
        handle = client._backend.collection("c") if on_collection else None
        client._backend.send(method, handle, args, kwargs)

    calls = [
        (hostile, each) for hostile in HOSTILE for each in ([hostile], *variants(valid, hostile))
    ]
    with velocity.connect(cluster.addresses[cluster.follower], timeout=DEADLINE) as client:
        for hostile, arguments in calls:
            for run in [request] if method.internal else [public, request]:
                before = applied(cluster)
                try:
                    run(**arguments) if isinstance(arguments, dict) else run(*arguments)
                except velocity.NotFoundError, velocity.DuplicateKeyError, velocity.ConflictError:
                    pass  # these depend on the data
                except Exception as error:
                    assert not isinstance(error, velocity.UnavailableError)
                    is_no_queue = "an index of queue" in str(error)  # also depends on the data
                    if level == "strong" and hostile not in PATHS and not is_no_queue:
                        assert applied(cluster) == before, "an invalid call was proposed"
                if level == "eventual" or applied(cluster) != before:
                    reset(db, level)
    db["c"].put("last", {})
    eventually(lambda: all("last" in each["c"] for each in cluster.nodes.values()))
    cluster.agree()


def in_transaction(db, fields):
    with db.transaction() as tx:
        tx.update("c", "a", fields)


INVALID = [
    lambda db: db["c"].update("a", {"$inc": {"n": HUGE}}),
    lambda db: db["c"].update("a", {"$inc": {"n": "1"}}),
    lambda db: db["c"].find_one_and_update({}, {"$inc": {"n": HUGE}}),
    lambda db: db["c"].find_one_and_update({}, INC, ttl=-1),
    lambda db: db["c"].update("a", {"$set": {f"tags.{n}0000000": 1 for n in range(1, 9)}}),
    lambda db: db.batch([Op("update", "c", "a", {"$set": {"tags.10000000": 1}})] * 8),
    lambda db: db["c"].put("", {}),
    lambda db: db["c"].put_many([("b", {}), ("c", {"n": {1}})]),
    lambda db: db["c"].create_index("n", where={"n": {"$near": 1}}),
    lambda db: db.batch([Op("update", "c", "a", {"$inc": {"n": HUGE}})]),
    lambda db: db.batch([Op("put", "c", "a", {}), Op("delete", ".replica", "members")]),
    lambda db: db.transact([], [Op("put", "c", "a", CYCLE)]),
    lambda db: in_transaction(db, {"$inc": {"n": HUGE}}),
    lambda db: db.queue("q").put(HUGE),
]


def test_invalid_write_raises_as_on_one_database_and_is_not_proposed(cluster, db):
    with velocity.open() as single:
        for each in (single, db):
            reset(each, "strong")
            each.queue("q", consistency="strong")
        before = applied(cluster)
        for write in INVALID:
            with pytest.raises((velocity.VelocityError, OverflowError)) as expected:
                write(single)
            with pytest.raises(expected.type):
                write(db)
            assert applied(cluster) == before, expected.value


@pytest.mark.parametrize("name", [".node", ".notes.2"])
def test_eventual_collection_cannot_replace_an_internal_one(cluster, name):
    with pytest.raises(velocity.SchemaError, match="reserved"):
        cluster.nodes["n1"].create_collection(name, consistency="eventual")


@pytest.mark.slow
def test_eventual_document_that_is_too_large_for_one_node_is_refused(cluster):
    one, other = cluster.nodes.values()
    logs = one.create_collection("logs", consistency="eventual")
    with pytest.raises(velocity.SchemaError):  # later names get longer numbers on this node
        other["logs"].put("a", {f"f{n}": 1 for n in range(500)} | {"last": object()})
    large = {"items": [{"k": 1}] * 100_000, "padding": bytes((16 << 20) - 550_000)}
    with pytest.raises(velocity.SchemaError, match="with its field names"):
        logs.put_many([("large", large), ("small", {})])
    logs.put("last", {})
    eventually(lambda: list(other["logs"]) == ["last"])


def with_thread(value):
    """A `default` function whose result differs if each node calls it."""
    return threading.get_ident() if isinstance(value, set) else str(value)


@pytest.mark.parametrize("cluster", [{"default": with_thread}], indirect=True)
def test_default_runs_only_on_the_node_that_receives_the_call(cluster, db):
    value, c = {"tags": {"x", "y"}}, db.create_collection("c", consistency="strong")
    c.put_many((id, {}) for id in "abcde")
    c.put("put", value)
    c.put(velocity.Document("document", value))
    c.insert_many([("many", value)])
    c.setdefault("default", value)
    c.compare_and_swap("swap", value=value)
    in_transaction(db, value)
    c.update("b", {"$set": value})
    c.find_one_and_update({"_id": "c"}, {"$set": value})
    c.update_where({"_id": "d"}, value)
    db.batch([Op("put", "c", "batch", value), Op("update", "c", "e", value)])
    db.transact([], [Op("put", "c", "transact", value)])
    assert [type(each["tags"]) for each in c.scan()] == [int] * 12
    cluster.agree()
    for node in cluster.nodes.values():
        node["c"].put("pen", {"price": Decimal("1.10")})
        assert node["c"].count({"price": Decimal("1.10")}) == 1


def test_tasks_convert_and_validate(tmp_path):
    settings = Cluster(tmp_path, 1).config("n1").cluster

    async def main():
        async with velocity.aio.open(
            tmp_path, cluster=settings, default=sorted, timeout=DEADLINE
        ) as db:
            c = await db.create_collection("c", consistency="strong")
            await c.put("a", {"tags": {"y", "x"}})
            with pytest.raises(velocity.SchemaError):
                await c.put("a", {"n": HUGE})
            assert (await c.get("a")).fields == {"tags": ["x", "y"]}

    run_async(main())
