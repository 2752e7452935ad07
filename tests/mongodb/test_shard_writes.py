"""`update_where`, `delete_where` and `clear` run on the shards."""

from types import SimpleNamespace

import pytest

import velocity
from support.interleaving import after, after_snapshot
from support.mongodb import TIMEOUT, new_database
from support.mongodb_traffic import exchanged, received
from velocity.py.mongodb.reads.queries import Query
from velocity.py.mongodb.writes import clearing, filtered
from velocity.py.mongodb.writes.filtered import ShardWrite

ODD, INC = {"odd": 1}, {"$inc": {"n": 1000}}
CALLS = {
    "merge": lambda c: c.update_where(ODD, {"seen": True}),
    "operators": lambda c: c.update_where({}, {**INC, "$push": {"log.lines": "x"}}),
    "positional": lambda c: c.update_where({"tags": 2}, {"$inc": {"tags.$": 1}}),
    "update with a limit": lambda c: c.update_where(ODD, INC, limit=3),
    "delete": lambda c: c.delete_where(ODD),
    "delete with a limit": lambda c: c.delete_where(ODD, limit=3),
    "delete with a high limit": lambda c: c.delete_where(ODD, limit=10**30),
    "clear": lambda c: c.clear(),
}


@pytest.fixture(scope="module")
def url():
    with new_database() as url:
        yield url


def filled(db, count=10, name="rows"):
    rows = db.create_collection(name, if_not_exists=True)
    rows.clear()
    common = {"text": "x" * 100, "tags": [1, 2, 2]}
    rows.put_many((f"{n:03}", {"n": n, "odd": n % 2, **common}) for n in range(count))
    return rows


def state(rows):
    return [(each.id, each.version, list(each.to_dict().items())) for each in rows.scan()]


@pytest.mark.parametrize("call", CALLS)
def test_the_transfer_does_not_grow_with_the_data(db, call):
    sizes = []
    for count in (20, 200):
        with velocity.open() as reference:
            ours, theirs = filled(db, count), filled(reference, count)
            with exchanged() as seen:
                assert CALLS[call](ours) == CALLS[call](theirs)
            assert len(ours) == len(theirs)
            assert "with a limit" in call or state(ours) == state(theirs)  # it selects any matches
        sizes.append(sum(seen.sizes))
    assert sizes[1] <= 1.2 * sizes[0]


def test_each_match_has_one_event(db):
    rows = filled(db, 4)
    with rows.watch() as watch:
        rows.update_where(ODD, INC)
        rows.delete_where(ODD)
        rows.put("end", {})
        ids = [watch.next(TIMEOUT).id for _ in range(5)]
    assert sorted(ids) == ["001", "001", "003", "003", "end"]


def test_an_error_in_one_match_changes_none(db):
    rows = filled(db)
    rows.update("005", {"n": "five"})
    before = state(rows)
    with pytest.raises(velocity.QueryError, match="must be a number"):
        rows.update_where(ODD, INC)
    assert state(rows) == before


def test_an_update_in_the_client_is_reported(db):
    rows = filled(db, 1100)
    with pytest.warns(velocity.PerformanceWarning, match="the client computes the update"):
        assert rows.update_where({}, [{"$set": {"copy": "$n"}}]) == 1100


@pytest.mark.parametrize("attempts", [1, 3])
def test_a_concurrent_write_is_kept(db, other, monkeypatch, attempts):
    monkeypatch.setattr(filtered, "OPTIMISTIC_MAX", attempts)
    rows = filled(db, 4)
    with after_snapshot(lambda: other["rows"].update("001", {"$inc": {"n": 10}})):
        assert rows.update_where(ODD, INC) == 2
    assert [each["n"] for each in rows.scan()] == [0, 1011, 2, 1003]


def test_attempts_end_at_the_timeout(db, monkeypatch):
    rows, clock = filled(db), iter(range(100))
    late = SimpleNamespace(monotonic=lambda: 2 * TIMEOUT * next(clock))
    monkeypatch.setattr(filtered, "time", late)
    with pytest.raises(velocity.ConflictError, match="Nothing was changed.* batch_size"):
        rows.delete_where(ODD)
    assert len(rows) == 10


def test_a_limit_holds_while_the_matches_change(db, other):
    rows = filled(db)
    with after(Query, "find", lambda: other["rows"].update("001", {"odd": 0})):
        assert rows.delete_where(ODD, limit=3) == 3
    with after(ShardWrite, "_count", lambda: other["rows"].put("new", ODD)):
        assert rows.delete_where(ODD, limit=1) == 1
    assert [each.id for each in rows.find(ODD)] == ["new"]


def test_deletions_release_unique_keys_and_read_no_other_fields(db):
    rows = filled(db, name="unique")
    rows.create_index("n", unique=True)
    for call in ("delete with a limit", "delete", "clear"):
        with received() as read:
            CALLS[call](rows)
        assert not any("text" in each for each in read)
        assert rows._source.keys.count_documents({}) == len(rows)


@pytest.mark.slow
def test_a_deletion_releases_a_key_that_has_just_changed(db, other):
    rows = filled(db, 20, "changing")
    rows.create_index("n", unique=True)
    for id in list(rows)[:-1]:
        with after_snapshot(lambda id=id: other["changing"].update(id, INC)):
            assert rows.delete_where({"_id": {"$gte": id}}, limit=1) == 1
    assert rows._source.keys.count_documents({}) == 1


@pytest.mark.slow
@pytest.mark.parametrize("call", ["merge", "delete", "clear"])
def test_a_rename_during_the_call_fences_it(db, other, call):
    rows = filled(db, name=call)
    before = state(rows)
    with after(ShardWrite, "_count", lambda: other.rename_collection(call, f"{call}_old")):
        with pytest.raises(velocity.NotFoundError):
            CALLS[call](rows)
    assert state(other[f"{call}_old"]) == before


@pytest.mark.parametrize(("limit", "value"), [("DOCUMENTS_MAX", 3), ("BYTES_MAX", 1000)])
def test_clear_limits_its_transactions(db, monkeypatch, limit, value):
    rows = filled(db)
    monkeypatch.setattr(clearing, limit, value)
    with exchanged() as seen:
        rows.clear()
    assert not rows and seen.names.count("commitTransaction") >= 4
