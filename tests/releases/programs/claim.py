"""Threads claim each job once by compare-and-swap."""

import threading

import velocity
from velocity import CASRequest, CASResult

db = velocity.open()
jobs = db.create_collection("jobs")
jobs.insert_many((f"job{n}", {"state": "waiting"}) for n in range(200))
done = []


def work(name):
    for n in range(200):
        claim = {"state": "running", "executor": name}
        won = jobs.compare_and_swap(f"job{n}", expected={"state": "waiting"}, value=claim)
        assert isinstance(won, CASResult)
        if won.success:
            assert won.version == 2 and won.current_value == claim
            done.append(n)
        else:
            assert not won and won.current_value["state"] == "running"


threads = [threading.Thread(target=work, args=(f"e{n}",)) for n in range(4)]
for thread in threads:
    thread.start()
for thread in threads:
    thread.join()
assert sorted(done) == list(range(200))

swap = jobs.compare_and_swap
assert swap("new", value={"a": 1}).version == 1  # must not exist
assert not swap("new", value={"a": 2}).success
assert swap("new", expected={"missing": None}, value={"b": 2}).current_value == {"a": 1, "b": 2}
assert swap("new", expected_version=2, value={"c": 3}, replace=True).current_value == {"c": 3}
assert not swap("new", expected_version=2, value={"d": 4}).success
assert swap("absent", expected={"x": 1}, value={}).current_value is None
assert swap("other", expected_version=0, value={}, ttl=60, consistency="local").success
assert jobs["other"].expires is not None
assert swap("new", {"c": 3}, {"c": 4}, 3, False, None, "local").version == 4  # by position
assert db.compare_and_swap(
    "jobs",
    "new",
    expected={"c": 4},
    value={"c": 5},
    expected_version=4,
    replace=True,
    ttl=9,
    consistency="local",
)
request = CASRequest(
    key="new", expected={"c": 5}, value={"c": 6}, expected_version=None, replace=False, ttl=None
)
assert (request.key, request.expected, request.value) == ("new", {"c": 5}, {"c": 6})
assert (request.expected_version, request.replace, request.ttl) == (None, False, None)
assert db.compare_and_swap("jobs", request).version == 6 and jobs["new"]["c"] == 6
assert not jobs.compare_and_swap(request).success
db.close()
