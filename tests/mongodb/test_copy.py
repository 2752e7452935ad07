"""velocity.copy to and from MongoDB."""

import sys

import pytest

import velocity
from support.capped import check_constant, peak_of, two_sources
from support.copying import check_kills, check_live_move, contents, fill, follow, interrupt
from support.mongodb import TIMEOUT, new_database


@pytest.fixture
def embedded():
    with velocity.open() as db:
        yield db


def test_a_round_trip(embedded, db, url, tmp_path):
    fill(embedded)
    velocity.copy(embedded, url, unsharded=["users"])
    assert contents(db) == contents(embedded)
    assert db["things"].shard and not db["users"].shard
    with pytest.raises(velocity.UniqueError):
        db["users"].put("other", {"seat": 1})
    velocity.copy(url, tmp_path)
    with velocity.open(tmp_path) as back:
        assert contents(back) == contents(embedded)
    with pytest.raises(velocity.ConfigError, match="must be different databases"):
        velocity.copy(url, url.replace("127.0.0.1", "localhost"), overwrite=True)


def test_what_mongodb_cannot_hold_is_rejected_first(embedded, db):
    embedded.create_collection("a").put("a", {})
    text = {"fields": {"body": {"type": "string", "fulltext": True}}}
    notes = embedded.create_collection("notes", text)
    with pytest.raises(velocity.ConfigError, match="full-text index on 'body'.*evolve"):
        velocity.copy(embedded, db)
    notes.evolve(None)
    notes.put("large", {"x": [None] * 2_000_000})
    with pytest.raises(velocity.ConfigError, match="'large' must take at most"):
        velocity.copy(embedded, db)
    assert db._backend.connection.database.list_collection_names() == []


def test_too_many_indexes_are_rejected_first(embedded, db):
    wide = embedded.create_collection("wide", {"fields": {"n": {"type": "int", "unique": True}}})
    for n in range(62):
        wide.create_index(f"f{n}")
    with pytest.raises(velocity.ConfigError, match="at most 61 indexes in MongoDB, got 63"):
        velocity.copy(embedded, db)
    with pytest.raises(velocity.ConfigError, match="at most 62 indexes in MongoDB, got 63"):
        velocity.copy(embedded, db, unsharded=["wide"])
    assert db._backend.connection.database.list_collection_names() == []


def test_a_source_without_collections_of_ours_is_rejected(embedded, db):
    db._backend.connection.database["people"].insert_one({})
    with pytest.raises(velocity.ConfigError, match="no VelocityDB collections.*velocity import"):
        velocity.copy(db, embedded)


def test_an_unfinished_copy_is_reported_and_keeps_the_writes_of_others(embedded, db):
    embedded.create_collection("orders", shard=False).put("a", {})
    interrupt(embedded, db, unsharded=["orders"])
    assert db.health().checks["copy"].startswith("warning: a copy to this database is unfinished")
    db["orders"].put("b", {})
    with pytest.raises(velocity.ConfigError, match="written after.*'b'"):
        velocity.copy(embedded, db)
    assert velocity.copy(embedded, db, overwrite=True).deleted == 1
    assert db.health().checks["copy"] == "ok"


def test_a_cut_over_keeps_a_collection_unsharded(db):
    jobs = db.create_collection("jobs", shard=False)
    jobs.put_many([("a", {}), ("b", {})])

    def change():
        jobs.delete("a")
        jobs.update("b", {"n": 1}, ttl=24 * 3600)
        target["jobs"].put("extra", {})

    with new_database() as url, velocity.connect(url, timeout=TIMEOUT) as target:
        assert follow(db, target, change).documents is None
        assert contents(target) == contents(db) and not target["jobs"].shard


@pytest.mark.slow
@pytest.mark.parametrize("direction", ["in", "out"])
def test_a_live_move(embedded, db, direction):
    check_live_move(*((embedded, db) if direction == "in" else (db, embedded)))


@pytest.mark.slow
def test_resuming_after_kills(db, url, tmp_path):
    with velocity.open(tmp_path) as source:
        fill(source)
        source.create_collection("wide").put_many((f"w{n}", {"n": n}) for n in range(10_000))
        source.flush()
        check_kills(source, tmp_path, url, 3, 0.3)
        assert contents(db) == contents(source)


@pytest.mark.slow
@pytest.mark.skipif(sys.platform != "linux", reason="needs Linux")
@pytest.mark.parametrize(("count", "size"), [(4000, 1000), (100, 100_000)])
def test_memory_does_not_grow_with_the_data(tmp_path, count, size):
    def peaks(path):
        with new_database() as url, velocity.open() as last:
            with velocity.serve(last, "127.0.0.1:0") as server:
                return peak_of("copy", path, url), peak_of("copy", url, *server.addresses)

    for pair in zip(*map(peaks, two_sources(tmp_path, count, size))):
        check_constant(pair)
