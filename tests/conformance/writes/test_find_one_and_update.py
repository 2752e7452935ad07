"""find_one_and_update, update_where and delete_where: writes, results and errors."""

import threading

import pytest

import velocity
from support.waiting import DEADLINE, join
from velocity import FieldType, QueryError, Schema, SchemaError, UniqueError

WAITING = {"state": "waiting"}
CLAIM = {"$set": {"state": "running"}}


@pytest.fixture(params=[None, "state", "partial"])
def jobs(db, request):
    """No index, a full index and a partial index: each makes claims use a different code path."""
    jobs = db.create_collection("jobs")
    jobs.put_many((f"j{i}", {"state": "waiting", "priority": i % 5, "n": i}) for i in range(60))
    if request.param == "state":
        jobs.create_index(["state", "-priority", "n"])
    elif request.param == "partial":
        jobs.create_index(["-priority", "n"], where=WAITING)
    return jobs


@pytest.mark.needs("atomic")
def test_claims_in_order_until_none_is_left(jobs):
    order = ["-priority", "n"]
    wanted = sorted(range(60), key=lambda n: (-(n % 5), n))
    for n in wanted:
        document = jobs.find_one_and_update(WAITING, CLAIM, sort=order)
        assert (document["n"], document["state"], document.version) == (n, "running", 2)
        assert jobs[document.id] == document
    assert jobs.find_one_and_update(WAITING, CLAIM, sort=order) is None
    assert jobs.count({"state": "running"}) == 60


@pytest.mark.needs("atomic")
def test_return_new_false_returns_the_previous_document(jobs):
    for version in (1, 2, 3):
        before = jobs.find_one_and_update(
            WAITING, {"$set": {"seen": version}}, sort=["-priority", "n"], return_new=False
        )
        assert (before.id, before.version) == ("j4", version)
        assert before.get("seen") == (version - 1 or None)
    assert jobs["j4"]["seen"] == 3


@pytest.mark.needs("atomic")
def test_operators_and_plain_fields(jobs):
    order = ["-priority", "n"]
    for _ in range(2):
        jobs.find_one_and_update(WAITING, {"$inc": {"tries": 1}, "$push": {"log": "x"}}, sort=order)
        jobs.find_one_and_update(WAITING, {"worker": "w"}, sort=order)
        jobs.find_one_and_update(WAITING, {"$set": {"deep.er": 1}}, sort=order)
    fields = jobs["j4"].fields
    assert (fields["tries"], fields["log"], fields["worker"]) == (2, ["x", "x"], "w")
    assert fields["deep"] == {"er": 1}
    assert jobs["j4"].version == 7


@pytest.mark.needs("atomic")
def test_upsert(jobs):
    update = {"$inc": {"n": 1}, "$setOnInsert": {"made": True}}
    query = {"state": "new", "priority": {"$gt": 3}, "a.b": 5}
    assert jobs.find_one_and_update(query, update) is None
    assert jobs.find_one_and_update(query, update, upsert=True, return_new=False) is None
    [document] = jobs.find({"state": "new"})
    assert document.fields == {"state": "new", "a": {"b": 5}, "n": 1, "made": True}
    jobs.update(document.id, {"priority": 4})
    again = jobs.find_one_and_update(query, update, upsert=True)
    assert (again.id, again["n"], again.version) == (document.id, 2, 3)
    plain = jobs.find_one_and_update({"state": "other"}, {"x": 1}, upsert=True)
    assert plain.fields == {"state": "other", "x": 1}


@pytest.mark.needs("atomic")
def test_expired_documents_are_not_claimed(jobs):
    jobs.update("j4", {}, ttl=3600)
    jobs.find_one_and_update(WAITING, CLAIM, sort=["-priority", "n"])
    jobs.put("soon", {"state": "waiting", "priority": 9, "n": 0}, ttl=1e-9)
    assert jobs.find_one_and_update(WAITING, CLAIM, sort=["-priority", "n"]).id == "j9"


@pytest.mark.needs("atomic")
@pytest.mark.parametrize(
    ("update", "named"),
    [
        ({"$what": {"a": 1}}, r"\$what"),
        ({"$inc": {"state": 1}}, r"\$inc 'state'"),
        ({"$set": {"a": 1}, "b": 2}, "b"),
        ([], "update"),
        (None, "update"),
    ],
)
def test_invalid_update_changes_nothing(jobs, update, named):
    for _ in range(2):
        with pytest.raises(QueryError, match=named):
            jobs.find_one_and_update(WAITING, update, sort=["-priority", "n"])
        with pytest.raises(QueryError, match=named):
            jobs.update_where(WAITING, update)
        jobs.find_one_and_update({"state": "no"}, CLAIM, sort=["-priority", "n"])
    assert all(document.version == 1 for document in jobs.scan())


@pytest.mark.needs("atomic")
def test_unstorable_value_changes_nothing(jobs):
    for update in ({"a": object()}, {"$set": {"a": object()}}, {"$push": {"a": object()}}):
        for _ in range(2):
            with pytest.raises((SchemaError, QueryError)):
                jobs.find_one_and_update(WAITING, update, sort=["-priority", "n"])
            with pytest.raises((SchemaError, QueryError)):
                jobs.update_where(WAITING, update)
    assert all(document.version == 1 for document in jobs.scan())


@pytest.mark.needs("atomic", "unique_indexes")
def test_filtered_updates_enforce_the_schema(db):
    schema = (
        Schema("s")
        .add_field("state", FieldType.STRING, required=True, indexed=True)
        .add_field("n", FieldType.INT, default=7)
        .add_field("email", FieldType.STRING, unique=True)
    )
    c = db.create_collection("c", schema)
    c.put_many((f"{i}", {"state": "waiting", "n": i, "email": f"{i}@"}) for i in range(9))
    for bad, named in [
        ({"n": "x"}, "collection 'c', document '.'.*n.*INT"),
        ({"$set": {"n": "x"}}, "collection 'c', document '.'.*n.*INT"),
        ({"$set": {"state": None}}, "collection 'c', document '.'.*state"),
        ({"$unset": {"state": 1}}, "collection 'c', document '.'.*state"),
        ({"$inc": {"n": 0.5}}, "collection 'c', document '.'.*n.*INT"),
    ]:
        for _ in range(2):
            with pytest.raises(SchemaError, match=named):
                c.find_one_and_update(WAITING, bad)
            with pytest.raises(SchemaError, match=named):
                c.update_where(WAITING, bad)
            assert c.find_one(WAITING)
    for same in (
        {"email": "8@"},
        {"$set": {"email": "8@"}},
        {"$set": {"email": "8@"}, "$inc": {"n": 1}},
    ):
        for _ in range(2):
            with pytest.raises(UniqueError, match="email"):
                c.find_one_and_update({"state": "waiting", "email": "1@"}, same)
    with pytest.raises(UniqueError, match="email"):
        c.update_where(WAITING, {"email": "new"})
    assert all(document.version == 1 for document in c.scan())
    # Valid values are converted to the schema's type, and an unset field gets no default.
    assert type(c.find_one_and_update(WAITING, {"n": 3.0})["n"]) is int
    assert "n" not in c.find_one_and_update({"email": "5@"}, {"$unset": {"n": 1}})
    made = c.find_one_and_update({"state": "x"}, {"$set": {"email": "x@"}}, upsert=True)
    assert made.fields == {"state": "x", "email": "x@", "n": 7}
    with pytest.raises(SchemaError, match="state"):
        c.find_one_and_update({"email": "y"}, {"a": 1}, upsert=True)
    assert c.count({"email": "y"}) == 0


def test_update_where_and_delete_where(jobs):
    assert jobs.update_where({"priority": 3}, {"$inc": {"n": 100}}) == 12
    assert jobs.update_where({"n": {"$gte": 100}}, {"state": "far"}) == 12
    assert jobs.update_where({"n": -1}, {"state": "no"}) == 0
    assert jobs.count({"state": "far"}) == 12
    assert jobs.delete_where({"state": "far"}) == 12
    assert jobs.delete_where({"state": "far"}) == 0
    assert len(jobs) == jobs.delete_where(WAITING) == 48
    assert jobs.delete_where({}) == 0


def test_update_where_and_delete_where_with_a_limit(db, jobs):
    assert jobs.update_where(WAITING, {"state": "far"}, limit=7) == 7
    assert jobs.count({"state": "far"}) == 7
    assert db.update_where("jobs", {"state": "far"}, {"state": "near"}, limit=100) == 7
    assert jobs.delete_where({"state": "near"}, limit=0) == 0
    assert db.delete_where("jobs", {"state": "near"}, limit=3) == 3
    assert jobs.delete_where({"_id": {"$gte": ""}, "state": "near"}, limit=2) == 2
    assert [jobs.delete_where({}, limit=20) for _ in range(4)] == [20, 20, 15, 0]
    for call in (jobs.delete_where, lambda *a, **k: jobs.update_where(*a, {"x": 1}, **k)):
        for wrong in (-1, 1.5, "10"):
            with pytest.raises(velocity.QueryError, match="limit"):
                call({}, limit=wrong)


@pytest.mark.needs("atomic", "single_node")
def test_unavailable_consistency_level_is_rejected(jobs):
    for call in (
        lambda: jobs.find_one_and_update(WAITING, CLAIM, consistency="strong"),
        lambda: jobs.update_where(WAITING, {"n": 1}, consistency="strong"),
        lambda: jobs.delete_where(WAITING, consistency="strong"),
        lambda: jobs.find(WAITING, consistency="strong"),
        lambda: jobs.find_one(WAITING, consistency="strong"),
    ):
        with pytest.raises(velocity.ConsistencyError):
            call()


@pytest.mark.slow
@pytest.mark.needs("direct_writes", "counted_retries")
def test_update_where_raises_after_repeated_conflicts(jobs):
    before = len(jobs)

    class One(int):
        """Triggers a conflicting write while the document's new fields are computed."""

        def __radd__(self, n):
            jobs.update(jobs.find_one(WAITING).id, {"beside": 1})
            return n + int(self)

    with pytest.raises(velocity.ConflictError, match="concurrent writes. Nothing was changed"):
        jobs.update_where(WAITING, {"$inc": {"n": One(1)}, "$set": {"done": True}})
    assert jobs.count({"done": True}) == 0 and len(jobs) == before
    assert jobs.update_where(WAITING, {"done": True}) == jobs.count(WAITING) > 0


@pytest.mark.needs("atomic")
def test_threads_claim_each_document_once_after_a_reopen(durable):
    jobs = durable.open().create_collection("jobs")
    jobs.create_index(["n"], where={"state": "waiting"})
    jobs.put_many((f"j{n}", {"n": n, "state": "waiting"}) for n in range(2000))
    jobs, claimed, start = durable.reopen()["jobs"], [], threading.Barrier(4)

    def claim():
        start.wait(DEADLINE)
        while job := jobs.find_one_and_update({"state": "waiting"}, {"state": "running"}, sort="n"):
            claimed.append(job.id)

    threads = [threading.Thread(target=claim, daemon=True) for _ in range(4)]
    for thread in threads:
        thread.start()
    for thread in threads:
        join(thread)
    assert sorted(claimed) == sorted(f"j{n}" for n in range(2000))


@pytest.mark.needs("atomic")
@pytest.mark.parametrize("update", [5, {"$nope": {"n": 1}}])
def test_an_invalid_update_is_an_error_though_nothing_matches(users, update):
    with pytest.raises(velocity.QueryError):
        users.find_one_and_update({"n": 1}, update)
    with pytest.raises(velocity.QueryError):
        users.update_where({"n": 1}, update, limit=1)
