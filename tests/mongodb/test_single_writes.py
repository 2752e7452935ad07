"""Writes of one document, most of which MongoDB computes, compared with the embedded engine."""

import random
from dataclasses import dataclass
from datetime import UTC, datetime, timedelta, timezone

import pymongo
import pytest

import velocity
from support.mongodb import TIMEOUT, new_database
from support.same import same
from support.waiting import after_expiry
from velocity._core.usage import unchecked

NEPAL = timezone(timedelta(hours=5, minutes=45))
AT = datetime(2024, 2, 29, 12, 0, 0, 123457, UTC)
ODD = ["$set", "$$ROOT", "$_v.v", "$n", "_v", "_v.v", "_id", "a.b", ".", "a\0b", "", "~", "~5f76"]
NAMES = ["n", "s", "0", "_v", "_v.v", "_id", "a.b", "a\0b", "", "~5f76", "$set"]
IDS = ["a", "$_id", "$$ROOT", "a.b\0"]
NUMBERS = [0, 1, -1, 1.0, -0.0, 0.1, 2**31 - 1, 2**52, 2**53 + 1, 2.0**53, 2**63 - 1, -(2**63)]
VALUES = [
    *NUMBERS,
    *ODD,
    *(None, True, False, float("nan"), float("inf"), b"", b"$n", "k" * 600, [], {}, [None], [1, 2]),
    *(AT, AT.astimezone(NEPAL), AT + timedelta(microseconds=1), [AT, AT.astimezone(NEPAL)]),
    *({"$literal": 1}, {"$add": [1, 2]}, {"$gt": 0}, ["$n", {"$ref": "c", "$id": 1}]),
    *({"a": 1, "b": 2}, {"b": 2, "a": 1}, {"a": None}, dict.fromkeys(ODD, "$$REMOVE")),
]
SCHEMA = {
    "fields": {
        "n": {"type": "float", "required": True, "default": 1},
        "_v": {"type": "int"},
        "s": {"type": "string", "default": "$n"},
    }
}


@pytest.fixture(scope="module")
def url():
    with new_database() as url:
        yield url


@pytest.fixture
def users(db):
    users = db.create_collection("users", if_not_exists=True)
    users.clear()
    return users


def random_write(rng, collection):
    """Return the name and the arguments of a call. Conditions often hold in `collection`."""

    def fields(values=VALUES):
        return {name: rng.choice(values) for name in rng.sample(NAMES, rng.choice([0, 1, 1, 2]))}

    id, some = rng.choice(IDS), fields(rng.choice([VALUES, NUMBERS]))
    old = collection.get(id)
    held = {name: old[name] for name in old or () if rng.random() < 0.5}
    expected = rng.choice([None, held, held, held | fields()])
    version = rng.choice([None, None, 0, 1, old.version if old else 2])
    counter = {rng.choice(["n", "0", "_v"]): rng.choice(NUMBERS)}
    update = rng.choice([some, {"$set": some}, {"$inc": counter}, {"$inc": counter, "$set": some}])
    ttl = {"ttl": rng.choice([None, None, 3600])}
    return rng.choice(
        [
            (rng.choice(["put", "put", "insert", "replace"]), (id, some), ttl),
            ("update", (id, update), ttl),
            ("update", (id, update), {}),
            ("compare_and_swap", (id, expected, some, version, rng.random() < 0.3), ttl),
            ("find_one_and_update", ({"_id": id}, update), ttl),
            ("find_one_and_update", ({"n": {"$ne": 1}}, update), {"sort": "-_id"}),
            rng.choice(
                [
                    ("delete", (id,), {}),
                    ("find_one_and_delete", ({"n": 1},), {"sort": "_id"}),
                    ("put_many", ([(id, some), (IDS[0], fields())],), {}),
                    ("update_where", ({"_id": id}, update), {}),
                    ("update", (id, {"$push": some}), {}),
                ]
            ),
        ]
    )


def plain(result):
    if isinstance(result, velocity.Document):
        return [result.id, result.version, result.to_dict(), result.expires is None]
    if isinstance(result, velocity.CASResult):
        return [result.success, result.version, result.current_value]
    return result


def outcome(collection, name, args, kwargs):
    try:
        result = plain(unchecked(getattr(collection, name), *args, **kwargs))  # stores any `_id`
    except velocity.VelocityError as error:
        result = repr(error)
    return [result, [plain(each) for each in collection.get_many(IDS)]]


@pytest.mark.parametrize(
    "calls", [250, pytest.param(2500, marks=pytest.mark.slow)], ids=["short", "long"]
)
@pytest.mark.parametrize("kind", ["sharded", "unsharded", "schema", "indexes"])
def test_random_writes_with_odd_names_and_values_agree_with_the_embedded_engine(db, kind, calls):
    rng, name = random.Random(f"{kind} {calls}"), f"{kind}{calls}"
    with velocity.open() as reference:
        for each in (db, reference):
            schema = SCHEMA if kind == "schema" else None
            collection = each.create_collection(name, schema, shard=kind == "sharded")
            if kind == "indexes":
                collection.create_index(["n", "_v"])
                collection.create_index(["s", "0"], where={"n": {"$gte": 1}})
        ours, theirs = db[name], reference[name]
        for number in range(calls):
            call = random_write(rng, theirs)
            found, expected = outcome(ours, *call), outcome(theirs, *call)
            assert same(found, expected), f"call {number}: {call}\n{found}\n{expected}"


WRITES = {
    "put": lambda c, fields: c.put("a", fields),
    "insert": lambda c, fields: c.delete("a") and c.insert("a", fields),
    "replace": lambda c, fields: c.replace("a", fields),
    "update": lambda c, fields: c.update("a", fields),
    "$set": lambda c, fields: c.update("a", {"$set": fields}),
    "swap": lambda c, fields: c.compare_and_swap("a", {}, fields),
    "claim": lambda c, fields: c.find_one_and_update({}, {"$set": fields}, sort="n"),
    "rewrite": lambda c, fields: c.update("a", {"$set": fields, "$unset": {"other": 1}}),
    "batch": lambda c, fields: c.put_many([("a", fields), ("b", {"n": 1})]),
}


@pytest.mark.parametrize("write", WRITES)
def test_a_write_stores_any_value_unchanged(users, write):
    users.put("a", {"v": AT.astimezone(NEPAL)})
    for value in (dict.fromkeys(ODD, VALUES), AT, AT.astimezone(NEPAL), "$$ROOT", None):
        WRITES[write](users, {"v": value})
        assert same(users["a"].to_dict(), {"v": value})


def nested(levels, wrap):
    value = 1
    for _ in range(levels):
        value = wrap(value)
    return value


@pytest.mark.parametrize("write", WRITES)
def test_the_nesting_limit_is_that_of_the_embedded_engine(users, write):
    users.put("a", {})
    for wrap in (lambda value: [value], lambda value: {"k": value}):
        deepest = {"v": nested(128, wrap)}
        WRITES[write](users, deepest)
        with pytest.raises(velocity.VelocityError, match="nest|deep"):
            WRITES[write](users, {"v": wrap(deepest["v"])})
        users.setdefault("a", deepest)
        assert users["a"].to_dict() == users.find_one({"_id": "a"}).to_dict() == deepest
        assert users.compare_and_swap("a", deepest, deepest).success


@pytest.mark.parametrize("write", ["put", "update", "batch"])
def test_a_document_that_is_too_large_only_as_bson_is_rejected(users, write):
    """An escaped name takes twice its bytes."""
    fields = {"v": {"." * (9 << 20): 1}}
    users.put("a", {"n": 0})
    with pytest.raises(velocity.SchemaError, match="MongoDB cannot store the document"):
        WRITES[write](users, fields)
    assert [plain(each) for each in users.scan()] == [["a", 1, {"n": 0}, True]]


@pytest.mark.parametrize("write", ["update", "swap", "claim"])
def test_a_document_cannot_grow_beyond_the_size_limit(users, write):
    users.put("a", {"first": bytes(9 << 20)})
    with pytest.raises(velocity.SchemaError, match="at most (16 MiB|16777216 bytes)"):
        WRITES[write](users, {"second": bytes(8 << 20)})
    assert users.find_one(fields=["second"]).to_dict() == {}


def test_an_expired_document_is_absent_while_mongodb_still_stores_it(db, url):
    jobs = db.create_collection("expiring", shard=False)
    with pymongo.MongoClient(url, timeoutMS=1000 * TIMEOUT) as client:
        database = client.get_default_database()
        [name] = [each for each in database.list_collection_names() if "expiring" in each]
        database[name].drop_index("expiry")
        jobs.put_many(((id, {"n": 1}) for id in "abcd"), ttl=0.05)
        later = datetime.now(UTC) + timedelta(seconds=0.05)
        assert after_expiry(later, lambda: jobs.get("a")) is None
        assert (len(jobs), list(jobs), jobs.find().total, jobs.distinct("n")) == (0, [], 0, [])
        assert jobs.get_many("a b".split()) == [None, None]
        assert jobs.find_one_and_update({}, {"$inc": {"n": 1}}, sort="n") is None
        assert jobs.find_one_and_delete({}) is None
        assert not jobs.delete("a") and not jobs.compare_and_swap("a", {"n": 1}, {}).success
        for write in ("replace", "update", "$set", "rewrite"):
            with pytest.raises(velocity.NotFoundError):
                WRITES[write](jobs, {"n": 2})
        assert database[name].count_documents({"n": 1}) == 4
    assert jobs.put("a", {}) == jobs.insert("b", {}) == jobs.put_many([("c", {})]) == 1
    assert jobs.compare_and_swap("d", None, {}).success
    assert [plain(each) for each in jobs.scan()] == [[id, 1, {}, True] for id in "abcd"]
    assert all(each.created >= later for each in jobs.scan())


def test_every_call_notices_a_drop_by_another_client(db, other):
    gone = db.create_collection("gone")
    gone.put("a", {})
    other.drop_collection("gone")
    calls = [
        *(lambda write=write: write(gone, {"n": 1}) for write in WRITES.values()),
        *(lambda ids=ids: gone.get_many(ids) for ids in ([], ["a"], ["a", "b"])),
        lambda: gone.find_one_and_delete({}),
        lambda: gone.find({"n": {"$in": []}}),
        lambda: list(gone.scan()),
        gone.count,
    ]
    for call in calls:
        with pytest.raises(velocity.NotFoundError, match="was dropped"):
            call()


@dataclass
class Job:
    state: str
    due: datetime
    tries: int = 0


def test_a_typed_collection(db, other):
    db.create_collection("typed", velocity.Schema.from_model(Job), shard=False)
    jobs, due = db.collection("typed", Job), AT.astimezone(NEPAL)
    jobs.put("a", Job("waiting", due))
    update = {"$set": {"state": "running"}, "$inc": {"tries": 1}}
    assert jobs.find_one_and_update({"due": AT}, update) == Job("running", due, 1)
    assert same(other.collection("typed", Job)["a"].due, due)
    with pytest.raises(velocity.SchemaError, match="tries"):
        jobs.update("a", {"$inc": {"tries": 0.5}})
