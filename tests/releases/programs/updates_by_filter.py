"""distinct, find_one_and_delete, limits, upserts, array_filters, projections, and batches by filter."""

import velocity
from velocity import BatchOperation

db = velocity.open()
jobs = db.create_collection("jobs")
jobs.put_many(
    (f"j{n}", {"n": n, "state": "waiting", "tags": ["all", f"t{n % 2}"], "marks": [1, 5, 9]})
    for n in range(10)
)
HIGH = [{"high": {"$gt": 4}}]

assert sorted(jobs.distinct("tags")) == ["all", "t0", "t1"] and db.distinct(
    "jobs", field="n", filter={"n": 3}, consistency="local"
) == [3]
assert jobs.find_one({"n": 1}, fields=["state"]).fields == {
    "state": "waiting"
} and "marks" not in db.find_one("jobs", {"n": 1}, fields={"marks": 0})
gone = jobs.find_one_and_delete(
    filter={"state": "waiting"}, sort="-n", fields=["n"], consistency="local"
)
assert (
    (gone.id, gone.fields) == ("j9", {"n": 9})
    and "j9" not in jobs
    and db.find_one_and_delete("jobs", {"n": 9}) is None
)

assert jobs.update("j0", {"$inc": {"marks.$[high]": 1}}, array_filters=HIGH) == 2 and jobs["j0"][
    "marks"
] == [1, 6, 10]
assert (
    jobs.update("j0", {"$mul": {"marks.$[]": 2}}) == 3
    and jobs.update("j0", {"$pullAll": {"marks": [2]}}) == 4
)
assert jobs.update("j0", [{"$set": {"sum": {"$sum": "$marks"}}}]) == 5 and jobs["j0"]["sum"] == 32
claimed = jobs.find_one_and_update(
    {"n": 1}, {"$set": {"marks.$[high]": 0}}, fields=["marks"], ttl=3600, array_filters=HIGH
)
assert claimed.fields == {"marks": [1, 0, 0]} and jobs["j1"].expires is not None
assert jobs.update_where({"n": 2, "marks": 5}, {"$set": {"marks.$": 50}}) == 1 and jobs["j2"][
    "marks"
] == [1, 50, 9]
assert jobs.update_where({"n": 3}, {"$set": {"marks.$[high]": 0}}, array_filters=HIGH) == 1
assert (
    jobs.update_where({"state": "waiting"}, {"state": "running"}, limit=4)
    == 4
    == jobs.count({"state": "running"})
)
assert db.update_where(
    "jobs", {"n": 100}, {"$set": {"state": "new"}}, upsert=True
) == 1 and jobs.find_one({"n": 100}).fields == {"n": 100, "state": "new"}
assert (
    jobs.count({"$expr": {"$gt": ["$n", 50]}})
    == jobs.count({"$jsonSchema": {"properties": {"n": {"minimum": 50}}}})
    == jobs.count({"n": {"$bitsAllSet": 64}})
    == 1
)

operations = [
    BatchOperation(
        "update", "jobs", filter={"n": 4}, fields={"$set": {"marks.$[high]": 4}}, array_filters=HIGH
    ),
    BatchOperation(
        "update", "jobs", filter={"n": 200}, fields={"$set": {"state": "new"}}, upsert=True
    ),
    BatchOperation("delete", "jobs", filter={"n": {"$in": [7, 8]}}, limit=1),
]
assert (
    db.batch(operations) == [1, 1, 1]
    and jobs["j4"]["marks"] == [1, 4, 4]
    and all(operation.reads for operation in operations)
)
assert operations[0].array_filters == HIGH and operations[1].upsert
with db.transaction() as tx:
    assert tx.find_one("jobs", {"n": 5}, fields=["n"]).fields == {"n": 5}
    tx.update("jobs", "j5", {"$set": {"marks.$[high]": 5}}, array_filters=HIGH)
assert (
    jobs["j5"]["marks"] == [1, 5, 5]
    and jobs.delete_where({"state": "new"}, limit=1) == 1
    and len(jobs) == 9
)
db.close()
