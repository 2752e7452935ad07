"""Atomic batches across collections."""

import velocity
from velocity import BatchOperation

db = velocity.open("batches", storage_mode="persistent")
db.create_collection("jobs")
db.create_collection("users")
versions = db.batch(
    operations=[
        BatchOperation("insert", "jobs", "p1", {"state": "waiting"}, 60),
        BatchOperation(kind="put", collection="users", id="ada", fields={"jobs": 0}, ttl=None),
        BatchOperation("update", "users", id="ada", fields={"$inc": {"jobs": 1}}),
        BatchOperation("update", "users", id="ada", fields={"name": "Ada"}),
        BatchOperation("replace", "jobs", id="p1", fields={"state": "running"}),
        BatchOperation("delete", "jobs", id="nobody"),
        BatchOperation("delete", "jobs", id="p1"),
    ]
)
assert versions == [1, 1, 2, 3, 2, 0, 1], versions
assert db["users"]["ada"].fields == {"jobs": 1, "name": "Ada"} and len(db["jobs"]) == 0
operation = BatchOperation("put", "jobs", "x", {}, 5)
assert (operation.kind, operation.collection, operation.id, operation.fields, operation.ttl) == (
    "put",
    "jobs",
    "x",
    {},
    5,
)
for wrong, error in (
    ([operation, BatchOperation("insert", "users", "ada", {})], velocity.DuplicateKeyError),
    ([operation, BatchOperation("replace", "users", "eve", {})], velocity.NotFoundError),
    ([operation, BatchOperation("put", "users", "eve", {"a": {1, 2}})], velocity.SchemaError),
    ([operation, BatchOperation("paint", "users", "eve", {})], velocity.QueryError),
):
    try:
        db.batch(wrong)
    except error as caught:
        assert "operation 1" in str(caught), caught
    else:
        raise AssertionError(error)
assert "x" not in db["jobs"]
db.close()
