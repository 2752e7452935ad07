"""transact: an atomic comparison with `then` and `otherwise` branches."""

import velocity
from velocity import BatchOperation, Compare

db = velocity.open()
jobs = db.create_collection("jobs")
jobs.put("p", {"state": "waiting"})
compare = Compare(collection="jobs", id="p", fields={"state": "waiting"}, version=1, exists=True)
assert (compare.collection, compare.id, compare.fields, compare.version, compare.exists) == (
    "jobs",
    "p",
    {"state": "waiting"},
    1,
    True,
)
for turn in range(2):
    result = db.transact(
        compare=[
            compare,
            Compare("jobs", "lock", exists=False),
            Compare("jobs", "lock", version=0),
        ],
        then=[
            BatchOperation("update", "jobs", "p", {"state": "running"}),
            BatchOperation("delete", "jobs", "nobody"),
            BatchOperation("put", "jobs", "lock", {"$set": 1} if False else {"by": "e1"}),
        ],
        otherwise=[BatchOperation("get", "jobs", "p"), BatchOperation("get", "jobs", "nobody")],
    )
    assert isinstance(result, velocity.TransactResult)
    if turn == 0:
        assert result.succeeded and result.results == [2, False, 1]
    else:
        assert (
            not result.succeeded
            and result.results[0]["state"] == "running"
            and result.results[1] is None
        )
assert db.transact([{"collection": "jobs", "id": "p", "version": 2}]).succeeded
db.close()
