"""A revision identifies one state of a document, also across its deletion and creation."""

import copy
import json
import pickle
import time
from dataclasses import dataclass

import pytest

from support.threads import run_threads
from support.waiting import DEADLINE, eventually, run_async
from velocity import (
    BatchOperation,
    CASRequest,
    Compare,
    Document,
    QueryError,
    SchemaError,
)
from velocity.py.api.writes import filtered_writes
from velocity.py.api.writes.filtered_writes import as_written
from velocity.py.language.projections import returned_part

pytestmark = pytest.mark.needs("atomic")

NEW = {"owner": "stale"}
TAKE = [BatchOperation("update", "leases", "a", NEW)]
READ_AND_TAKE = [BatchOperation("get", "leases", "a"), *TAKE]


@dataclass
class Lease:
    owner: str = ""
    revision: str = ""


def typed(db):
    return db.collection("leases", Lease, revision_field="revision")


def in_transaction(db, *args, **kwargs):
    return db.run_transaction(lambda tx: tx.compare_and_swap("leases", *args, **kwargs))


# Each writes NEW if the document has the revision, and returns whether it did.
WAYS = {
    "collection": lambda db, r: db["leases"].compare_and_swap("a", None, NEW, expected_revision=r),
    "replace": lambda db, r: db["leases"].compare_and_swap(
        "a", {"none": None}, NEW, 1, True, expected_revision=r
    ),
    "level": lambda db, r: db["leases"].compare_and_swap(
        "a", value=NEW, consistency=db["leases"].consistency, expected_revision=r
    ),
    "database": lambda db, r: db.compare_and_swap("leases", "a", value=NEW, expected_revision=r),
    "request": lambda db, r: db["leases"].compare_and_swap(
        CASRequest("a", value=NEW, expected_revision=r)
    ),
    "request with level": lambda db, r: db["leases"].compare_and_swap(
        CASRequest("a", value=NEW, expected_revision=r), consistency=db["leases"].consistency
    ),
    "transaction": lambda db, r: in_transaction(db, "a", value=NEW, expected_revision=r),
    "transaction request": lambda db, r: in_transaction(
        db, CASRequest("a", value=NEW, expected_revision=r)
    ),
    "Compare": lambda db, r: (
        db.transact(iter([Compare("leases", "a", expected_revision=r)]), TAKE).succeeded
    ),
    "dict": lambda db, r: (
        db.transact(
            compare=[{"collection": "leases", "id": "a", "expected_revision": r}],
            then=READ_AND_TAKE,
        ).succeeded
    ),
    "typed": lambda db, r: typed(db).compare_and_swap("a", value=NEW, expected_revision=r),
    "typed field": lambda db, r: typed(db).compare_and_swap("a", value=Lease("stale", r)),
}


@pytest.fixture
def leases(db):
    leases = db.create_collection("leases")
    leases.insert("a", {"owner": "first"})
    return leases


@pytest.mark.parametrize("way", WAYS)
def test_a_revision_matches_only_the_document_that_had_it(db, leases, way):
    stale = leases["a"].revision
    leases.delete("a")
    assert not WAYS[way](db, stale)
    assert "a" not in leases

    leases.insert("a", {"owner": "first"})
    current = leases["a"].revision
    assert not WAYS[way](db, stale)
    assert leases["a"].revision == current

    assert WAYS[way](db, current)
    assert leases["a"] == NEW
    assert not WAYS[way](db, current)


def test_an_expired_lease_cannot_be_renewed(leases):
    first = leases.compare_and_swap("b", value={"owner": "first"}, ttl=0.01)
    eventually(lambda: leases.compare_and_swap("b", value={"owner": "second"}))
    result = leases.compare_and_swap("b", value=NEW, expected_revision=first.revision)
    assert (result.success, result.version) == (False, first.version)
    assert leases["b"] == {"owner": "second"}


def test_results_have_the_revision_for_the_next_attempt(leases):
    inserted = leases.compare_and_swap("b", value={"n": 1}, expected_revision=None)
    assert inserted.revision == leases["b"].revision
    updated = leases.compare_and_swap("b", value={"n": 2}, expected_revision=inserted.revision)
    assert updated and updated.revision == leases["b"].revision != inserted.revision
    failed = leases.compare_and_swap("b", value={"n": 3}, expected_revision=inserted.revision)
    assert not failed and failed.revision == updated.revision
    assert pickle.loads(pickle.dumps(failed)).revision == updated.revision
    assert repr(failed) == "CASResult(success=False, version=2, current_value={'n': 2})"
    assert leases.compare_and_swap("none", {}, {}).revision is None


def test_all_conditions_must_hold(leases):
    same = {"value": NEW, "expected_revision": leases["a"].revision}
    for other in ({"expected_version": 0}, {"expected_version": 2}, {"expected": NEW}):
        assert not leases.compare_and_swap("a", **same, **other)
    assert not leases.compare_and_swap("none", **same, expected_version=0)


def test_every_read_has_the_same_revision(db, leases):
    document = leases["a"]
    reads = [
        *leases.get_many(["a"]),
        *leases.scan(),
        *leases.find({"owner": "first"}),
        *leases.cursor(),
        leases.find_one({}, fields=["owner"]),
        leases.find_one({}, fields={"other": "$owner"}),
        db.run_transaction(lambda tx: tx.get("leases", "a")),
        pickle.loads(pickle.dumps(document)),
        copy.deepcopy(document),
        typed(db)["a"],
        leases.pop("a"),
    ]
    assert {each.revision for each in reads} == {json.loads(json.dumps(document.revision))}
    assert Document("a", {}).revision is None


def test_writes_return_the_stored_revision(db, leases):
    assert leases.setdefault("b", {"n": 1}).revision == leases["b"].revision
    for update in ({"$inc": {"n": 1}}, [{"$set": {"n": 5}}]):
        assert leases.find_one_and_update({"_id": "b"}, update).revision == leases["b"].revision
    assert (
        leases.find_one_and_update({"_id": "c"}, NEW, upsert=True).revision == leases["c"].revision
    )
    for id in "ad":
        claimed = typed(db).find_one_and_update({"_id": id}, NEW, upsert=True)
        assert claimed == Lease("stale", leases[id].revision)


@pytest.mark.needs("watch")
def test_events_have_the_revision_of_each_write(db, leases):
    with leases.watch() as changes:
        db.batch(TAKE)
        first = leases["a"].revision
        db.batch(TAKE)
        seen = [changes.next(DEADLINE).document.revision for _ in range(2)]
    assert seen == [first, leases["a"].revision]


def test_a_write_in_a_transaction_has_no_revision_yet(db, leases):
    read = leases["a"].revision
    with db.transaction() as tx:
        assert tx.compare_and_swap("leases", "a", value=NEW).revision == read
        assert (
            tx.compare_and_swap("leases", "a", value=NEW, expected_revision=read).revision is None
        )
        assert tx.get("leases", "a").revision is None
        assert not tx.compare_and_swap("leases", "a", value=NEW, expected_revision=read)


def test_the_revision_field_is_not_stored_or_queried(db, leases):
    lease = typed(db)["a"]
    result = typed(db).compare_and_swap("a", value=lease)
    assert result.current_value == Lease("first", result.revision) == typed(db)["a"]
    assert leases["a"] == {"owner": "first"}
    with pytest.raises(QueryError, match="revision, which cannot be queried"):
        typed(db).find({"revision": result.revision})
    with pytest.raises(SchemaError, match="was read with fields="):
        typed(db).compare_and_swap("a", value=typed(db).find_one({}, fields=["_id"]))


@pytest.mark.parametrize("bad", [1, True, b"1-1", "", "1", "0-1", "A-1", "01-1", "f" * 17 + "-1"])
def test_a_value_that_is_no_revision_is_rejected(db, leases, bad):
    for way in ("collection", "level", "transaction", "Compare"):
        error = QueryError if way == "Compare" else SchemaError
        with pytest.raises(error, match="expected_revision must be the revision of a document"):
            WAYS[way](db, bad)
    assert leases["a"].version == 1


def test_a_revision_next_to_a_request_is_not_ignored(db, leases):
    request, revision = CASRequest("b", value=NEW), leases["a"].revision
    for swap in (leases.compare_and_swap, typed(db).compare_and_swap):
        with pytest.raises(SchemaError, match="must be in the CASRequest"):
            swap(request, expected_revision=revision)
    with pytest.raises(SchemaError, match="must be in the CASRequest"):
        in_transaction(db, request, expected_revision=revision)


def test_each_revision_is_swapped_once_while_the_document_is_recreated(leases):
    swaps = []

    def work(_):
        for _ in range(10):
            read = leases.setdefault("b", {}).revision
            if read and (result := leases.compare_and_swap("b", {}, {}, expected_revision=read)):
                swaps.append((read, result.revision))
                leases.delete("b")

    run_threads(work, 4)
    before = [read for read, _ in swaps]
    after = [written for _, written in swaps]
    assert swaps and len(set(before)) == len(set(after)) == len(swaps) and None not in after


def test_revisions_survive_a_restart_and_are_not_reused_after_a_drop(durable):
    db = durable.open()
    db.create_collection("leases").insert("a", {})
    revision = db["leases"]["a"].revision
    db = durable.reopen(db)
    assert db["leases"]["a"].revision == revision
    db.drop_collection("leases")
    db.create_collection("leases").insert("a", {})
    assert not WAYS["collection"](db, revision)


@pytest.mark.needs("storage_primitives")
def test_revisions_differ_while_the_clock_stands_still(db, monkeypatch):
    now, revisions = time.time_ns(), set()
    monkeypatch.setattr(time, "time_ns", lambda: now)
    for _ in range(2):
        leases = db.create_collection("leases")
        for write in (leases.insert, leases.put, leases.setdefault):
            write("a", {})
            revisions.add(leases.pop("a").revision)
        db.drop_collection("leases")
    assert len(revisions) == 6


@pytest.mark.needs("internals")
def test_a_write_does_not_return_the_document_that_has_replaced_its_own(db, leases):
    written = as_written(("insert", db._handle("leases"), "a", NEW, None, None), 1)
    assert (written, written.version, written.modified) == (NEW, 1, None)
    assert pickle.loads(pickle.dumps(written)).revision == written.revision
    assert returned_part(["owner"])(written).revision == written.revision
    assert not any(way(db, written.revision) for way in WAYS.values())


RIVALS = {
    "update": lambda leases, id, versions: leases.update(id, {"owner": "rival"}),
    "equal document": lambda leases, id, versions: (
        leases.delete(id),
        [leases.put(id, {"owner": "second"}) for _ in range(versions)],
    ),
}


@pytest.mark.parametrize("rival", RIVALS.values(), ids=RIVALS)
@pytest.mark.parametrize(("id", "version"), [("a", 2), ("new", 1)])
def test_a_claim_that_was_overtaken_cannot_be_saved(db, leases, id, version, rival, monkeypatch):
    rivals = [rival]

    def overtake():
        if rivals:
            rivals.pop()(leases, id, version)

    monkeypatch.setattr(filtered_writes, "as_written", lambda *a: overtake() or as_written(*a))
    lease = typed(db).find_one_and_update({"_id": id}, {"$set": {"owner": "second"}}, upsert=True)
    overtake()  # if the backend has not read the document again
    assert lease.owner == "second" and lease.revision not in ("", leases[id].revision)
    assert not typed(db).compare_and_swap(id, {}, lease)


def test_coroutines_accept_a_revision(store):
    async def main():
        async with store.open_async() as db:
            leases = await db.create_collection("leases", type=Lease, revision_field="revision")
            revision = (await leases.compare_and_swap("a", value=Lease())).revision
            for expected in (True, False):
                result = await db.compare_and_swap(
                    "leases", "a", {}, NEW, expected_revision=revision
                )
                assert result.success is expected
            compare = [Compare("leases", "a", expected_revision=result.revision)]
            assert (await db.transact(compare, TAKE)).succeeded
            lease = await leases.get("a")
            assert await leases.compare_and_swap("a", value=lease)
            assert not await leases.compare_and_swap("a", value=lease)

    run_async(main())
