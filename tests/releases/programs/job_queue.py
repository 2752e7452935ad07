"""A priority queue on atomic find-and-update, in which no two workers claim the same job."""

import threading

import velocity

db = velocity.open()
jobs = db.create_collection("jobs")
jobs.create_index(["-priority", "created"], where={"state": "waiting"}, name="queue")
jobs.put_many((f"j{n}", {"state": "waiting", "priority": n % 10, "created": n}) for n in range(500))
order = sorted(range(500), key=lambda n: (-(n % 10), n))
taken = []


def work():
    while job := jobs.find_one_and_update(
        {"state": "waiting"}, {"$set": {"state": "running"}}, sort=["-priority", "created"]
    ):
        taken.append(job["created"])


work_first = jobs.find_one_and_update(
    filter={"state": "waiting"},
    update={"state": "running"},
    sort=["-priority", "created"],
    upsert=False,
    return_new=False,
    consistency="local",
)
assert (
    work_first["state"] == "waiting"
    and work_first.version == 1
    and work_first["created"] == order[0]
)
threads = [threading.Thread(target=work) for _ in range(4)]
for thread in threads:
    thread.start()
for thread in threads:
    thread.join()
assert sorted(taken) == sorted(order[1:]) and jobs.count({"state": "running"}) == 500

claim = jobs.find_one_and_update
assert claim({"state": "waiting"}, {"$set": {"a": 1}}) is None
made = claim({"name": "new"}, {"$inc": {"n": 1}, "$setOnInsert": {"first": True}}, upsert=True)
assert made.fields == {"name": "new", "n": 1, "first": True} and made.version == 1
assert claim(
    {"name": "new"}, {"$inc": {"n": 1}, "$setOnInsert": {"first": False}}, upsert=True
).fields == {"name": "new", "n": 2, "first": True}
assert (
    claim({"_id": "named"}, {"n": 1}, upsert=True, return_new=False) is None
    and jobs["named"]["n"] == 1
)
db.close()
