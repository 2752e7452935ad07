"""The stack that a pipeline needs does not grow with its length."""

import threading

import velocity
from support.processes.children import run_in_fork
from support.threads import run_threads


def test_thousands_of_stages_fit_the_stack_of_a_thread_on_alpine():
    def aggregate(_):
        with velocity.open() as db:
            rows = db.create_collection("rows")
            rows.put("a", {"tags": ["x", "y"], "n": 0})
            stages = [{"$unwind": "$tags"}, {"$set": {"n": {"$add": ["$n", 1]}}}] * 2500
            assert rows.aggregate(stages) == [{"_id": "a", "tags": tag, "n": 2500} for tag in "xy"]

    def in_small_thread():
        threading.stack_size(1 << 20)
        run_threads(aggregate, 1)

    assert run_in_fork(in_small_thread) == ""
