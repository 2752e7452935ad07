"""Collections with `shard=False` are spread over the shards, each on one of them."""

import itertools
from collections import Counter

import pytest

import velocity
from support.mongodb import TIMEOUT, new_database, new_servers
from support.mongodb_placement import primary_of, shards_of, stored_name
from support.mongodb_relay import Fault, Relay, named
from support.stale_writes import WRITES, Subject, state
from velocity.py.mongodb.definitions import catalog

pytestmark = pytest.mark.slow


def zone_ranges(db):
    connection = db._backend.connection
    own = {"ns": {"$regex": f"^{connection.database.name}[.]"}}
    return connection.client.config.tags.count_documents(own)


def test_each_goes_to_the_shard_with_the_fewest(db, other):
    for name, client in zip("abcd", itertools.cycle([db, other])):
        client.create_collection(name, shard=False)
    homes = {name: shards_of(db, name) for name in "abcd"}
    assert list(Counter(shard for [shard] in homes.values()).values()) == [2, 2]
    db.drop_collection("b")
    assert zone_ranges(db) == 1
    db.queue("e")
    assert shards_of(db, "e") == homes["b"]


def test_unique_keys_and_a_migrated_copy_stay_on_the_shard(db):
    for name in "ab":
        users = db.create_collection(name, shard=False)
        users.put("x", {"n": "1"})
        users.create_index("n", unique=True)
    homes = {name: shards_of(db, name) for name in "ab"}
    assert homes["a"] != homes["b"]
    assert {name: shards_of(db, name, ".keys") for name in "ab"} == homes
    users = users.migrate_types({"n": "decimal"})
    assert shards_of(db, "b") == shards_of(db, "b", ".keys") == homes["b"]
    with pytest.raises(velocity.UniqueError):
        users.put("y", {"n": 1})


def test_every_write_works_in_a_zone(db):
    db.create_collection("first", shard=False)
    subject = Subject(db, "jobs")
    assert shards_of(db, "jobs") != [primary_of(db)]
    for name, write in WRITES.items():
        if not name.endswith("_collection") and name != "evolve":
            before = state(subject.c)
            write(subject)
            assert state(subject.c) != before, name
            subject.fill()


@pytest.mark.parametrize("step", ["updateZoneKeyRange", "shardCollection"])
def test_an_interrupted_creation_leaves_nothing_behind(db, url, step, monkeypatch):
    db.create_collection("first", shard=False)
    with Relay(url) as relay, velocity.connect(relay.url, timeout=TIMEOUT) as creator:
        relay.fault = Fault(named(step), "now")
        with pytest.raises(velocity.UnavailableError) as caught:
            creator.create_collection("jobs", shard=False)
        relay.heal()
    assert caught.value.outcome == "not-applied" and zone_ranges(db) == 1
    assert db.create_collection("jobs", shard=False).put("a", {}) == 1
    monkeypatch.setattr(catalog, "ABANDONED", 0.0)
    db.drop_collection("jobs")
    assert zone_ranges(db) == 0


def test_a_copy_through_a_replica_set_keeps_the_placement(db, replica_set):
    with (
        velocity.open() as source,
        new_database(replica_set) as url,
        velocity.connect(url, timeout=TIMEOUT) as between,
        velocity.open() as back,
    ):
        for name in "abc":
            source.create_collection(name, shard=name != "a").put("x", {})
        velocity.copy(source, between)
        between.create_collection("b", shard=False, if_not_exists=True)
        velocity.copy(between, db)
        velocity.copy(db, back)
        assert [len(shards_of(db, name)) for name in "abc"] == [1, 1, 2]
        assert [back[name].shard for name in "abc"] == [False, False, True]


@pytest.fixture
def own():
    """A database in a cluster that no other test uses, and its servers."""
    with (
        new_servers() as servers,
        velocity.connect(f"mongodb://{servers.sharded_cluster()}/shop", timeout=TIMEOUT) as db,
    ):
        first, _ = servers.shards
        db._backend.connection.client.admin.command("enableSharding", "shop", primaryShard=first)
        db.create_collection("first", shard=False)
        yield db, servers


def test_a_claim_in_a_zone_is_one_command_on_its_shard(own):
    db, servers = own
    jobs = db.create_collection("jobs", shard=False)
    jobs.put_many((str(n), {"n": n, "state": 0}) for n in range(5))
    assert shards_of(db, "jobs") == ["shard1"]
    with servers.client(servers.shards["shard1"]) as shard:
        shard.shop.command("profile", 2)
        claimed = [jobs.find_one_and_update({"state": 0}, {"state": 1}, sort="n") for _ in "12345"]
        seen = shard.shop.system.profile.find({"ns": f"shop.{stored_name(db, 'jobs')}"})
        commands = [(next(iter(e["command"])), "autocommit" in e["command"]) for e in seen]
    assert [each.id for each in claimed] == list("01234")
    assert commands == [("findAndModify", False)] * 5


def test_a_draining_shard_gets_no_collections(own):
    db, _ = own
    db._backend.connection.client.admin.command("removeShard", "shard1")
    db.create_collection("jobs", shard=False)
    assert shards_of(db, "jobs") == [primary_of(db)]


def test_a_zone_that_another_shard_has_inherited_is_not_reused(own):
    db, _ = own
    client = db._backend.connection.client
    client.admin.command("addShardToZone", primary_of(db), zone="velocity-shard1")
    db.create_collection("jobs", shard=False)
    [zone] = client.config.tags.distinct("tag")
    assert client.config.shards.distinct("_id", {"tags": zone}) == ["shard1"]
