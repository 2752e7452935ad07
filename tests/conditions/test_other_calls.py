"""The methods without random calls, through each way in and under each condition."""

import inspect
import threading
from contextlib import nullcontext

import pytest

import velocity
from support.conditions import assert_imposed, pairs
from support.models.random_calls import NOT_COMPARED
from support.queues import BRIEF, HOUR, counted, is_readable
from support.waiting import DEADLINE, eventually
from velocity.py.api.methods import METHODS, Target

pytestmark = pytest.mark.parametrize(("backend", "mode"), pairs(), indirect=["backend"])


def test_the_other_methods_of_the_table(db, backend, tmp_path):
    db.create_collection("users").put("a", {"n": 1})
    assert db.run_transaction(lambda tx: tx.update("users", "a", {"$inc": {"n": 1}})) == 2
    db.rename_collection("users", "people")
    people = db["people"]
    assert people["a"]["n"] == 2 and "users" not in db
    assert db.snapshot()["people"]["a"]["n"] == 2
    for method in map(METHODS.get, NOT_COMPARED):
        if method.is_property and method.name != "cluster":
            method.invoke(db if method.target is Target.DATABASE else people)
    assert db.stats().documents >= 1 and db.calls() is not None and db.slow_queries() is not None
    pytest.importorskip("prometheus_client")
    assert list(db.metrics().collect())
    assert db.queue("jobs").name in db.list_queues() and not db.lock("leader").locked()
    db.backup(tmp_path / "backup")
    velocity.restore(tmp_path / "backup", tmp_path / "restored")
    with velocity.open(tmp_path / "restored") as restored:
        assert restored["people"]["a"]["n"] == 2
    (tmp_path / "people.csv").write_text("key,n\nb,3\n")
    assert people.import_file(tmp_path / "people.csv", id_field="key").documents == 1
    assert people.export_file(tmp_path / "people.jsonl") == 2
    people = people.migrate_types({"n": "decimal"})
    assert repr(people["b"]["n"]) == "Decimal('3')"
    results = iter(range(2))
    cached = db.memoize(collection="results")(lambda: next(results))
    assert (cached(), cached()) == (0, 0)
    public = {name for name in NOT_COMPARED if not METHODS[name].internal}
    assert_imposed(db, public - {"close", "cluster"})


def methods_of(kind):
    return [name for name, _ in inspect.getmembers(kind, callable) if not name.startswith("_")]


def test_queues(db, backend):
    queue = db.queue("jobs", lease=HOUR, keep=HOUR)

    def claim():
        return queue.job(queue.claim(wait=DEADLINE, renew=False).receipt)

    assert queue.put("body", id="a") == "a" and queue.put("again", id="a") is None
    assert claim().release() and claim().retry(0) and claim().fail()
    assert queue.get("a").state == "dead" and queue.revive("a") and queue.oldest_age() >= 0
    assert claim().extend(BRIEF) and claim().done("result")
    assert queue.wait("a", DEADLINE).result == "result"
    first, *_ = queue.put_many(range(4))
    assert queue.cancel(first) and [job.body for job in queue.claim_many(2, renew=False)] == [1, 2]
    assert queue.purge() == 1 and counted(queue) == {"held": 2, "done": 1}
    stop, id = threading.Event(), queue.put("worked")
    queue.work(lambda job: stop.set() or job.body, stop=stop)
    assert queue.get(id).result == "worked"
    queue.put_many(["x", "y"], topic="batch")
    batch = [claim(), claim()]
    assert not batch[0].cancelled and queue.done_many(batch, ["X", "Y"]) == [True, True]
    assert sorted(job.result for job in queue.list("done", "batch")) == ["X", "Y"]
    assert queue.topics() == ["batch", "default"]
    has_rules = "queue_rules" not in backend.lacks
    for store_rule in (
        lambda: queue.schedule("tick", "body", every=HOUR),
        lambda: queue.configure(backoff=2),
        lambda: queue.pause("batch"),
        lambda: queue.put("new", id="a", key="k", replace=True),
        lambda: queue.cancel("a", running=True),
    ):
        with nullcontext() if has_rules else pytest.raises(velocity.ConfigError):
            store_rule()
    assert (queue.get("a") is None) == has_rules
    assert queue.settings() == ({"backoff": 2} if has_rules else {})
    assert queue.paused("batch") == len(queue.paused_topics()) == has_rules
    queue.resume("batch")
    assert not queue.paused("batch")
    assert len(queue.schedules()) == queue.unschedule("tick") == has_rules
    with queue.listener() as listener:
        queue.put("last")
        eventually(lambda: is_readable(listener))
    assert_imposed(db, methods_of(velocity.Queue) + methods_of(velocity.Job))


def test_locks(db):
    assert db.lock("leader", lease=BRIEF).acquire(0, renew=False)
    lock = db.lock("leader", lease=HOUR)
    assert lock.acquire(DEADLINE, renew=False) and not db.lock("leader").acquire(0)
    fence = lock.fence
    assert lock.extend() and lock.locked() and lock.release() and not lock.locked()
    del lock
    with db.lock("leader", lease=HOUR) as again:
        assert again.fence > fence
