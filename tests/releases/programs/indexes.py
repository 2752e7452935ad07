"""Indexes of every kind: their metadata, constraints and persistence."""

import velocity
from velocity import IndexInfo, NotFoundError, SchemaError, UniqueError

db = velocity.open("indexes", storage_mode="persistent")
jobs = db.create_collection("jobs")
jobs.put_many(
    (f"j{n}", {"state": "waiting", "priority": n % 5, "tags": ["a", n], "in": {"x": n}})
    for n in range(100)
)
assert jobs.create_index("priority") == "priority_1"
assert (
    jobs.create_index(fields=["state", "-priority"], unique=False, where=None, name=None)
    == "state_1_priority_-1"
)
assert jobs.create_index("tags") == "tags_1" and jobs.create_index("in.x", unique=True) == "in.x_1"
assert (
    jobs.create_index("ticket", unique=True, where={"ticket": {"$exists": True}}, name="tickets")
    == "tickets"
)
assert jobs.create_index("priority") == "priority_1"  # idempotent
info = {index.name: index for index in jobs.indexes}
assert list(info) == ["priority_1", "state_1_priority_-1", "tags_1", "in.x_1", "tickets"]
tags, tickets = info["tags_1"], info["tickets"]
assert (
    isinstance(tags, IndexInfo)
    and tags.multikey
    and tags.entries == 200
    and tags.memory > 0
    and tags.bytes_per_entry > 0
)
assert (
    tickets.unique
    and tickets.where == {"ticket": {"$exists": True}}
    and tickets.entries == 0
    and not tickets.multikey
)
assert info["state_1_priority_-1"].fields == ("state", "-priority")
jobs.insert("one", {"ticket": 7, "in": {"x": -1}})
for wrong, error in (
    (lambda: jobs.insert("two", {"ticket": 7, "in": {"x": -2}}), UniqueError),
    (lambda: jobs.create_index("state", unique=True), UniqueError),
    (lambda: jobs.create_index("other", name="tickets"), SchemaError),
    (lambda: jobs.drop_index("none"), NotFoundError),
    (lambda: jobs.insert("long", {"state": "x" * 2000, "in": {"x": -3}}), SchemaError),
):
    try:
        wrong()
    except error:
        continue
    raise AssertionError(error)
jobs.drop_index(name="tags_1")
assert db.indexes("jobs") == jobs.indexes and len(jobs.indexes) == 4
db.close()
with velocity.open("indexes") as db:
    assert [index.name for index in db["jobs"].indexes] == [
        "priority_1",
        "state_1_priority_-1",
        "in.x_1",
        "tickets",
    ]
    assert (
        db["jobs"].explain({"priority": 3})["index"] == ["priority_1"]
        and db["jobs"].count({"priority": 3}) == 20
    )
