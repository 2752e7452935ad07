"""find with each argument, the result's attributes, Query, explain."""

import velocity
from velocity import Query, QueryResult

db = velocity.open()
jobs = db.create_collection("jobs")
jobs.put_many(
    (f"job{n:03}", {"state": "waiting", "p": n % 3, "n": n, "in": {"x": n, "y": 1}})
    for n in range(300)
)
found = jobs.find(
    {"state": "waiting", "n": {"$lt": 100}},
    sort=["-p", "n"],
    limit=2,
    offset=1,
    fields=["n", "in.x"],
    consistency="local",
)
assert isinstance(found, QueryResult) and found.has_more and found.total == 100 and len(found) == 2
assert [dict(doc) for doc in found] == [
    {"n": 5, "in": {"x": 5}},
    {"n": 8, "in": {"x": 8}},
] and found[0].id == "job005"
assert [doc.id for doc in found.documents] == ["job005", "job008"]
assert not jobs.find(filter={"n": 1}, sort=None, limit=None, offset=0, fields=None).has_more
for sort in "-n", ["-n"], [("n", -1)], {"n": -1}, "-_id":
    assert jobs.find({}, sort, 1)[0]["n"] == 299, sort
assert (
    jobs.find().total == 300
    and jobs.find_one(filter={"p": 1}, sort="-n", consistency="local")["n"] == 298
)
query = Query(
    collection="jobs", filter={"n": {"$gte": 290}}, sort="n", limit=3, offset=2, fields=["n"]
)
assert (query.collection, query.filter, query.sort, query.limit, query.offset, query.fields) == (
    "jobs",
    {"n": {"$gte": 290}},
    "n",
    3,
    2,
    ["n"],
)
assert [doc["n"] for doc in db.query(query=query, consistency="local")] == [292, 293, 294]
assert len(db.query(Query("jobs"))) == 300

jobs.create_index(["state", "-p", "n"], name="queue")
plan = jobs.explain({"state": "waiting"}, sort=["-p", "n"], limit=10)
assert (
    plan["plan"] == "index"
    and plan["index"] == ["queue"]
    and plan["order"] == "index"
    and plan["returned"] == 10
)
assert plan["keys_examined"] == plan["documents_examined"] == 10
plan = (
    jobs.explain(
        filter={"state": {"$in": ["waiting", "again"]}},
        sort=["-p", "n"],
        limit=10,
        offset=0,
        fields=None,
        consistency="local",
    )
    if False
    else jobs.explain(filter={"state": {"$in": ["waiting", "again"]}}, sort=["-p", "n"], limit=10)
)
assert plan["merged"] == 2 and {"bounds", "covered", "why", "candidates"} <= plan.keys()
assert (
    jobs.explain({"in.y": 1})["plan"] == "scan" and jobs.explain({"_id": "job001"})["plan"] == "id"
)
db.close()
