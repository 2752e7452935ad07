"""Transactions of two clients are serializable, although MongoDB has only snapshot isolation.

Each anomaly has a control, in which it occurs because one rule of the commit is replaced.
"""

import contextlib
import random

import pytest

import velocity
from support.interleaving import after_snapshot
from support.mongodb import TIMEOUT, new_database
from support.threads import run_threads
from support.waiting import after_expiry, attempts
from velocity import ConflictError
from velocity.py.mongodb.definitions.catalog import Catalog
from velocity.py.mongodb.reads import searches
from velocity.py.mongodb.writes import commit
from velocity.py.mongodb.writes.key_locks import KeyLocks


@pytest.fixture(scope="module")
def shared_url():
    with new_database() as url:
        with velocity.connect(url, timeout=TIMEOUT) as db:
            db.create_collection("c")
            db.create_collection("notes", shard=False)
        yield url


@pytest.fixture
def url(shared_url):
    with velocity.connect(shared_url, timeout=TIMEOUT) as db:
        db["c"].clear()
        db["notes"].clear()
    return shared_url


def compare_reads_without_locking(patch):
    write = commit.write_documents

    def unlocked(source, change, locked):
        found = {each.id: each.stamp for each in source.read(locked)} if locked else {}
        unchanged = all(found.get(id, 0) == change.stamps[id] for id in locked)
        return unchanged and write(source, change, [])

    patch.setattr(commit, "write_documents", unlocked)


def do_not_repeat_searches(patch):
    for search in (searches.Count, searches.Find):
        patch.setattr(search, "holds", lambda *_: True)


def do_not_lock_collections(patch):
    patch.setattr(Catalog, "lock", lambda *_: True)
    patch.setattr(KeyLocks, "acquire", lambda *_: True)


def exempt_readers(patch):
    original = commit.commit

    def only_writers(stages, changes, *rest):
        writes = any(change.puts or change.deletes for _, change in changes)
        return not writes or original(stages, changes, *rest)

    patch.setattr(commit, "commit", only_writers)


@pytest.fixture
def broken(request, monkeypatch):
    """Whether a rule is replaced."""
    if request.param is not None:
        request.param(monkeypatch)
    return request.param is not None


def controls(*rules):
    return pytest.mark.parametrize("broken", [None, *rules], indirect=True)


def commits(tx, concurrently) -> bool:
    with after_snapshot(concurrently), contextlib.suppress(ConflictError):
        tx.commit()
        return True
    return False


def both_commit(db, other, work) -> bool:
    first, second = db.transaction(), other.transaction()
    work(first, "a")
    work(second, "b")
    return commits(first, second.commit)


@controls(compare_reads_without_locking)
def test_write_skew_is_rejected(db, other, broken):
    def go_off_call(tx, me):
        assert all(tx.get("c", id)["on_call"] for id in "ab")
        tx.update("c", me, {"on_call": False})

    db["c"].put_many([(id, {"on_call": True}) for id in "ab"])
    assert both_commit(db, other, go_off_call) == broken
    assert db["c"].count({"on_call": True}) == (0 if broken else 1)
    assert db["c"]["a"].version == (2 if broken else 1)  # a lock is not a write


@controls(compare_reads_without_locking)
def test_write_skew_on_absent_ids_is_rejected(db, other, broken):
    def enter(tx, me):
        assert tx.get_many("c", ["a", "b"]) == [None, None]
        tx.insert("c", me, {})

    assert both_commit(db, other, enter) == broken
    assert list(db["c"]) == (["a", "b"] if broken else ["b"])


SEARCHES = {
    "count": lambda tx: tx.count("c", {"room": 1}),
    "find": lambda tx: list(tx.find("c", {"room": 1})),
    "find_one": lambda tx: tx.find_one("c", {"$expr": {"$eq": ["$room", 1]}}, sort="room"),
    "scan": lambda tx: list(tx.scan("c", end="m")),
}


@controls(do_not_repeat_searches, do_not_lock_collections)
@pytest.mark.parametrize("search", SEARCHES)
def test_a_phantom_is_rejected(db, other, search, broken):
    def book(tx, me):
        assert not SEARCHES[search](tx)
        tx.insert("c", me, {"room": 1})

    assert both_commit(db, other, book) == broken
    assert list(db["c"]) == (["a", "b"] if broken else ["b"])


@controls(do_not_lock_collections)
def test_phantoms_in_each_others_collection_are_rejected(db, other, broken):
    def book(tx, me):
        searched, written = ("c", "notes") if me == "a" else ("notes", "c")
        assert tx.count(searched) == 0
        tx.insert(written, me, {})

    assert both_commit(db, other, book) == broken
    assert len(db["c"]) + len(db["notes"]) == (2 if broken else 1)


@controls(exempt_readers)
@pytest.mark.parametrize("by_id", [True, False])
def test_a_read_only_transaction_sees_no_state_that_no_order_explains(db, other, by_id, broken):
    """The writer finds no visitor, so it precedes the visit. A reader that sees the visitor and
    no note would precede the writer, and follow the visit."""

    def visit_and_look():
        other["c"].put("visitor", {})
        with other.transaction() as reader:
            if by_id:
                assert reader.contains("c", "visitor") and not reader.contains("notes", "note")
            else:
                assert (reader.count("c"), reader.count("notes")) == (1, 0)

    writer = db.transaction()
    writer.put("notes", "note", {"visitors": writer.count("c")})
    assert commits(writer, visit_and_look) == broken
    assert ("note" in db["notes"]) == broken


@pytest.mark.parametrize("search", SEARCHES)
def test_a_plain_write_conflicts_only_if_it_changes_the_result_of_a_search(db, other, search):
    with db.transaction() as tx:
        SEARCHES[search](tx)
        tx.put("notes", "first", {})
        other["c"].put("z", {"room": 2})
    with pytest.raises(ConflictError), db.transaction() as tx:
        SEARCHES[search](tx)
        tx.put("notes", "second", {})
        other["c"].put("a", {"room": 1})
    assert list(db["notes"]) == ["first"]


def test_a_match_that_takes_the_place_of_an_expired_one_is_a_phantom(db, other):
    for attempt, _ in enumerate(attempts()):
        db["c"].put("old", {"room": 1}, ttl=0.1 * 2**attempt)
        tx = db.transaction()
        if found := SEARCHES["find"](tx):
            break
    after_expiry(found[0].expires, lambda: other["c"].put("new", {"room": 1}))
    with pytest.raises(ConflictError):
        tx.commit()


def retried(db, work):
    for _ in attempts():
        with contextlib.suppress(ConflictError):
            with db.transaction() as tx:
                result = work(tx)
            return result


def test_concurrent_transfers_keep_their_sum_across_shards(db, other):
    ids, workers, rounds = [f"account{n}" for n in range(8)], 3, 8
    db["c"].put_many([(id, {"balance": 100, "transfers": 0}) for id in ids])
    shards = db._backend.source(db["c"]._number).documents.aggregate(
        [{"$collStats": {"count": {}}}]
    )
    assert sum(shard["count"] > 0 for shard in shards) >= 2

    def work(number):
        draw, client = random.Random(number), (db, other)[number % 2]

        def transfer(tx):
            amount = draw.randint(1, 50)
            for id, change in zip(draw.sample(ids, 2), (amount, -amount)):
                tx.update("c", id, {"$inc": {"balance": change, "transfers": 1}})

        for round in range(rounds):
            retried(client, transfer)
            client["c"].update(draw.choice(ids), {"$inc": {"transfers": 1}})
            read = (lambda tx: tx.get_many("c", ids), lambda tx: tx.find("c"))[round % 2]
            assert sum(each["balance"] for each in retried(client, read)) == 800

    run_threads(work, workers)
    accounts = list(db["c"].scan())
    assert sum(each["balance"] for each in accounts) == 800
    assert sum(each["transfers"] for each in accounts) == 3 * workers * rounds
    assert all(each.version == each["transfers"] + 1 for each in accounts)
