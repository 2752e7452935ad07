"""`velocity ui` on MongoDB."""

from support.console import attached, fetch, request
from support.mongodb import TIMEOUT
from support.waiting import DEADLINE, eventually
from velocity.py.tools.console import queries


def test_the_console_shows_the_data_but_not_its_own_activity(db, url, monkeypatch):
    monkeypatch.setattr(queries, "SECONDS_MAX", DEADLINE)
    users = db.create_collection("users")
    users.create_index("n")
    users.put_many((f"u{n}", {"n": 2**62 + n}) for n in range(5))
    db.queue("jobs").put(1)
    with attached(url, f"--timeout={TIMEOUT}") as page:
        info = fetch(page, "info")
        assert (info["name"], info["mode"]) == (url.rpartition("/")[2], "MongoDB")
        assert info["uptime"] is info["version"] is info["error"] is None
        query = {"collection": "users", "filter": f'{{"n": {{"$gt": {2**62 + 2}}}}}'}
        found = fetch(page, "documents", **query, sort="-n", limit=1)
        assert [each["fields"]["n"] for each in found["documents"]] == [2**62 + 4]
        assert found["more"] and found["plan"]["index"] == ["n_1"]
        assert fetch(page, "count", **query) == {"count": 2}
        assert fetch(page, "queues")[0]["ready"] == 1
        assert [job["body"] for job in fetch(page, "queue/jobs", queue="jobs")["jobs"]] == ["1"]
        assert fetch(page, "collections")[1]["indexes"][0]["entries"] is None
        stats = fetch(page, "stats")
        assert stats["documents"] == 6 and stats["uptime"] is None and stats["shard_documents"]
        assert fetch(page, "calls") == {} and fetch(page, "cluster") == []
        assert request(page, "metrics")[0] == 501


def test_the_throughput_of_a_queue(db, url):
    def is_measured():
        queue.put(1)
        queue.claim().done()
        return fetch(page, "queue", queue="jobs").get("completed")

    queue = db.queue("jobs")
    with attached(url, f"--timeout={TIMEOUT}") as page:
        eventually(is_measured)
