"""Batched writes by filter, sets in $in, shard=False, and conflicts of transactional queries."""

from concurrent.futures import ThreadPoolExecutor

import velocity


def commits_despite(db, name, id, fields):
    try:
        with db.transaction() as tx, ThreadPoolExecutor(1) as other:
            tx.put(name, "summary", {"large": tx.count(name, {"n": {"$gte": 1000}})})
            other.submit(db[name].put, id, fields).result()
    except velocity.ConflictError:
        return False
    return True


def use(db, name):
    items = db.create_collection(name, shard=False)
    items.create_index("n")
    items.put_many({f"i{n:02}": {"n": n} for n in range(50)})
    assert items.update_where({"n": {"$gte": 10}}, {"$inc": {"n": 100}}, batch_size=7) == 40
    assert [item["n"] for item in items.scan()] == [*range(10), *range(110, 150)]
    assert (
        items.delete_where({"n": {"$gte": 100}}, limit=25, batch_size=10) == 25 and len(items) == 25
    )
    assert items.count({"n": {"$in": {1, 2, 99}}}) == 2
    assert commits_despite(db, name, "small", {"n": 1}) and not commits_despite(
        db, name, "large", {"n": 1000}
    )


with (
    velocity.open("data") as db,
    velocity.serve(db, "127.0.0.1:0") as server,
    velocity.connect(*server.addresses, timeout=60) as client,
):
    use(db, "embedded")
    use(client, "served")
    db.create_collection("spread")
    with velocity.open() as target:
        velocity.copy(client, target, parallel=2)
        assert [target[name].shard for name in ("embedded", "served", "spread")] == [
            False,
            False,
            True,
        ]
assert issubclass(velocity.PerformanceWarning, Warning)
