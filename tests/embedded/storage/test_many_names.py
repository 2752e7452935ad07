"""Map keys take bounded memory, and the fields that are added after them work like any other."""

import threading

import pytest

import velocity
from support.field_names import flood
from support.waiting import join

MIB = 1 << 20


@pytest.mark.slow
def test_collections_share_one_budget_for_names(tmp_path):
    with velocity.open(tmp_path, storage_mode="persistent", cache_size=1) as db:
        for tenant in range(40):
            posts = db.create_collection(f"posts{tenant}")
            posts.put("post", flood(str(tenant)))
            assert posts["post"].to_dict() == flood(str(tenant))
            posts.clear()
        assert db.stats().memory_usage < 6 * MIB
    assert (tmp_path / "MANIFEST").stat().st_size < MIB


def test_a_collection_is_as_new_after_compact_and_a_restart(tmp_path):
    def stored_bytes(posts):
        before = db.stats().live_bytes
        posts.put_many((str(n), {"a long name " * 10: n}) for n in range(100))
        return db.stats().live_bytes - before

    with velocity.open(tmp_path) as db:
        db.create_collection("posts").put("post", flood())
        db["posts"].clear()
        db.compact()
        assert (tmp_path / "MANIFEST").stat().st_size < 1000
    with velocity.open(tmp_path) as db:
        assert stored_bytes(db["posts"]) == stored_bytes(db.create_collection("fresh"))


def use_fields(db, name):
    """Return the results of calls that name fields in every way."""
    orders = db[name]
    orders.create_index("code", unique=True)
    orders.create_index("ship.city")
    orders.put_many(
        (f"o{n:02}", {"code": n, "ship": {"city": f"c{n % 3}"}, "items": [{"sku": n % 2}]})
        for n in range(30)
    )
    orders.update("o01", {"note": "merged"})
    orders.update("o02", {"$inc": {"stats.views": 2}, "$push": {"items": {"sku": 7}}})
    orders.update_where({"items.sku": 0}, {"$set": {"ship.fast": True}})
    orders.update_where({"code": 5}, [{"$set": {"twice": {"$multiply": ["$code", 2]}}}])
    with pytest.raises(velocity.UniqueError):
        orders.put("again", {"code": 1})
    with db.transaction() as tx:
        tx.put(name, "tx", {"code": 99, "in_tx": {"deep": 1}})
    results = [orders.compare_and_swap("o03", {"ship": {"city": "c0"}}, {"paid": 1}).success]
    for city in ("c0", "c1", "c2"):  # the plan is cached
        claimed = orders.find_one_and_update({"ship.city": city}, {"owner": city}, sort="code")
        results += [claimed, orders.count({"items": {"$elemMatch": {"sku": 1}}, "owner": city})]
        results += orders.find({"ship.city": city}, sort="-code", limit=3, fields=["ship.city"])
    results += orders.find({"ship": {"city": "c1"}}, sort="code")
    group = {"$group": {"_id": "$ship.city", "sum": {"$sum": "$code"}}}
    results += orders.aggregate([{"$match": {"code": {"$gte": 0}}}, group, {"$sort": {"sum": 1}}])
    results += [each for each in orders.scan() if each.id != "flood"]
    return [each.to_dict() if isinstance(each, velocity.Document) else each for each in results]


@pytest.mark.parametrize("served", [False, True])
def test_later_fields_work_as_in_a_new_collection(tmp_path, served):
    with velocity.open(tmp_path) as local, velocity.serve(local, "127.0.0.1:0") as server:
        with velocity.connect(*server.addresses) as client:
            db = client if served else local
            db.create_collection("fresh")
            db.create_collection("flooded").put("flood", flood())
            assert use_fields(db, "flooded") == use_fields(db, "fresh")
    with velocity.open(tmp_path) as db:
        db["flooded"].delete("flood")
        db.compact()
    with velocity.open(tmp_path) as db:
        db["flooded"].put("new", {"code": 100, "ship": {"fast": True}})
        assert db["flooded"].count({"ship.fast": True}) == 16


def test_later_fields_become_columns():
    pytest.importorskip("pyarrow")
    rows = [{"a": 1, "": 2, "b.c": 3, "d": {"e": 4}}, {"d": {"e": 5}, "f": 6, "a": 7}]
    tables = []
    with velocity.open() as db:
        for name, first in {"fresh": {}, "flooded": flood()}.items():
            table = db.create_collection(name)
            table.put("first", first)
            table.clear()
            table.put_many(zip("xy", rows, strict=True))
            chosen = table.to_arrow(fields=["f", "d.e", "a", "missing"])
            tables.append([each.sort_by("_id").to_pylist() for each in (table.to_arrow(), chosen)])
    assert tables[0] == tables[1] and tables[1][0][1]["f"] == 6


def test_a_schema_applies_to_later_fields():
    with velocity.open() as db:
        users = db.create_collection("users")
        users.put("flood", flood())
        users.clear()
        schema = velocity.Schema().add_field("age", "int", required=True)
        users.evolve(schema.add_field("role", "string", default="guest"))
        users.put("ada", {"age": 36})
        assert users["ada"].to_dict() == {"age": 36, "role": "guest"}
        with pytest.raises(velocity.SchemaError, match="age"):
            users.put("bob", {"age": "old"})


def test_threads_of_one_client_exhaust_the_budget_together():
    def fields_of(id):
        return {"read_by": {f"{id}-{n:030}": n for n in range(100)}}

    def write(ids):
        for id in ids:
            client["posts"].put(id, fields_of(id))

    ids = [f"p{n}" for n in range(120)]
    with velocity.open() as db, velocity.serve(db, "127.0.0.1:0") as server:
        db.create_collection("posts")
        with velocity.connect(*server.addresses) as client:
            threads = [threading.Thread(target=write, args=(ids[n::4],)) for n in range(4)]
            for thread in threads:
                thread.start()
            for thread in threads:
                join(thread)
            for posts in (db["posts"], client["posts"]):
                assert [each.to_dict() for each in posts.get_many(ids)] == list(map(fields_of, ids))
