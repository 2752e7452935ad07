"""VelocityHuey, with the steps of a worker made one by one."""

import threading
import time
from concurrent.futures import ThreadPoolExecutor
from datetime import datetime, timedelta

import pytest

pytest.importorskip("huey")

from huey import Huey, chord, crontab, signals
from huey.exceptions import HueyException, ResultTimeout, TaskException, TaskLockedException

import velocity
from support.blocks import outside
from support.queues import BRIEF, HOUR, counted
from support.waiting import DEADLINE, attempts, eventually
from velocity.huey import VelocityHuey, VelocityStorage
from velocity.py.integrations.databases import database


@pytest.fixture
def url(tmp_path):
    with database(url := f"velocity://{tmp_path}/db"):
        yield url


@pytest.fixture
def new_huey(url):
    return lambda name="app", **settings: VelocityHuey(
        name, **{"url": url, "lease": HOUR, "read_timeout": 0.001} | settings
    )


@pytest.fixture
def huey(new_huey):
    return new_huey()


def echo(value=None):
    return value


def fail():
    raise ValueError


def next_task(huey):
    return eventually(huey.dequeue, every=0)


def work(huey):
    value = huey.execute(task := next_task(huey))
    huey.ack(task)
    return value


def lose_lease(huey, task):
    assert huey.storage.queue.job(task.receipt.receipt).release()


def test_a_task_stays_until_it_is_acknowledged(huey):
    result = huey.task()(echo)(7)
    huey.execute(task := huey.dequeue())
    assert (result(), len(huey), counted(huey.storage.queue)) == (7, 0, {"held": 1})
    assert huey.ack(task) is True
    assert counted(huey.storage.queue) == {}


def test_touch_sets_the_lease_and_a_late_acknowledgement_is_rejected(huey, caplog):
    huey.task()(echo)()
    task, queue = huey.dequeue(), huey.storage.queue
    before = queue.get(task.receipt.id).due
    assert huey.touch(task, 3 * HOUR)
    assert queue.get(task.receipt.id).due - before > timedelta(hours=1)
    lose_lease(huey, task)
    assert (huey.touch(task), huey.ack(task), len(huey)) == (False, False, 1)
    assert "was lost" in caplog.text


@pytest.mark.parametrize("kind", [VelocityHuey, Huey])
def test_a_task_has_its_own_lease_timeout(url, kind):
    huey = kind("app", storage_class=VelocityStorage, url=url, lease=HOUR)
    huey.task(lease_timeout=5 * HOUR)(echo)()
    job = huey.storage.queue.get(huey.dequeue().receipt.id)
    assert timedelta(hours=5) <= job.due - job.started < timedelta(hours=6)


@pytest.fixture
def dead(huey):
    """The tasks 0 to 3 as `dlq()` returns them. The last has died on its way from the schedule."""
    task = huey.task()(echo)
    for number in range(4):
        (huey.add_schedule if number == 3 else huey.enqueue)(task.s(number))
        assert next_task(huey).receipt.fail("a crash")
    return huey.dlq()


def test_the_dead_letter_queue_lists_and_revives_dead_jobs(huey, dead):
    assert [task.args for task in dead] == [(0,), (1,), (2,), (3,)]
    assert (huey.dlq_count(), huey.dlq(2), len(huey.storage.dlq_items())) == (4, dead[:2], 4)
    assert (huey.dlq_requeue(dead[1]), huey.dlq_requeue(dead[1]), work(huey)) == (1, 0, 1)
    assert (huey.dlq_requeue(count=1), work(huey)) == (1, 0)
    assert (huey.dlq_requeue(), {work(huey), work(huey)}) == (2, {2, 3})
    assert (huey.dlq_count(), huey.dlq(), huey.dlq_requeue()) == (0, [], 0)


def test_discarding_dead_tasks_keeps_a_revived_one(huey, dead):
    assert (huey.touch(dead[0]), huey.ack(dead[0]), huey.dlq()) == (False, True, dead[1:])
    assert (huey.dlq_requeue(dead[1]), huey.ack(dead[1])) == (1, False)
    huey.storage.flush_dlq()
    assert (counted(huey.storage.queue), work(huey)) == ({"ready": 1}, 1)


def test_a_dead_task_is_either_revived_or_discarded(huey):
    task, barrier = huey.task()(echo), threading.Barrier(2)

    def race(operation, dead):
        barrier.wait(DEADLINE)
        return operation(dead)

    with ThreadPoolExecutor(2) as pool:
        for _ in range(100):
            task()
            huey.dequeue().receipt.fail("a crash")
            dead_twice = huey.dlq() + huey.dlq()
            revived, discarded = pool.map(race, [huey.dlq_requeue, huey.ack], dead_twice)
            assert revived + discarded == 1
            assert huey.storage.queue.purge() == revived


def test_flush_removes_a_task_whose_last_lease_has_ended(new_huey):
    huey = new_huey(max_attempts=1)
    huey.task()(echo)()
    huey.storage.queue.claim(renew=False).extend(BRIEF)
    eventually(lambda: counted(huey.storage.queue) == {"dead": 1})
    huey.flush()
    assert counted(huey.storage.queue) == {}


def test_a_dead_task_may_be_executed_or_enqueued_and_then_discarded(huey, dead):
    assert huey.execute(dead[0]) == 0
    huey.enqueue(dead[1])
    huey.add_schedule(dead[2])
    assert [huey.ack(task) for task in dead] == [True] * 4
    assert ({work(huey), work(huey)}, counted(huey.storage.queue)) == ({1, 2}, {})


def test_fractional_priorities_keep_their_order(huey):
    task = huey.task()(echo)
    for priority in (0.25, -1, float("inf"), 0.5, 2):
        task(priority, priority=priority)
    assert [work(huey) for _ in range(5)] == [float("inf"), 2, 0.5, 0.25, -1]
    with pytest.raises(velocity.QueryError, match="priority must be a number"):
        task(priority="high")


@pytest.mark.parametrize("utc", [True, False])
def test_a_delayed_task_reaches_a_worker_without_the_scheduler(new_huey, monkeypatch, utc):
    try:
        with monkeypatch.context() as patch:
            patch.setenv("TZ", "WEST8")
            time.tzset()
            huey = new_huey(utc=utc)
            task = huey.task()(echo)
            task.schedule(("later",), delay=HOUR)
            task.schedule(("soon",), delay=0.05)
            assert eventually(lambda: work(huey)) == "soon"
            assert counted(huey.storage.queue) == {"delayed": 1}
    finally:
        time.tzset()


def test_the_scheduler_does_not_remove_due_tasks(huey):
    huey.add_schedule(huey.task()(echo).s(1, eta=datetime(2000, 1, 1)))
    consumer = huey.create_consumer(scheduler_interval=60)
    consumer.stop_flag.set()  # the scheduler does not sleep after its iteration
    consumer._create_scheduler().loop()
    assert (huey.read_schedule(), huey.scheduled_count()) == ([], 1)
    assert work(huey) == 1


@pytest.mark.parametrize(("overdue", "value"), [(HOUR, 1), (3 * HOUR, None)])
def test_a_relative_expiry_counts_from_the_eta(huey, overdue, value):
    task = huey.task(expires=2 * HOUR)(echo).s(1, delay=-overdue)
    task.expires_resolved = datetime(2000, 1, 1)
    huey.add_schedule(task)
    assert work(huey) == value


STEPS = {
    "delay": (lambda huey: huey.task()(echo).s(delay=HOUR), "delayed"),
    "retry": (lambda huey: huey.task(retries=1)(fail).s(), "ready"),
    "delayed retry": (lambda huey: huey.task(retries=1, retry_delay=HOUR)(fail).s(), "delayed"),
    "pipeline": (lambda huey: (task := huey.task()(echo)).s().then(task), "ready"),
    "chord": (lambda huey: chord([(task := huey.task()(echo)).s()], task), "ready"),
}


@pytest.mark.parametrize("step", STEPS)
def test_a_successor_replaces_its_task_atomically_and_only_once(huey, step):
    build, state = STEPS[step]
    huey.enqueue(build(huey))
    lose_lease(huey, stale := huey.dequeue())
    current = huey.dequeue()
    huey.execute(stale)
    assert counted(huey.storage.queue) == {"held": 1}
    huey.execute(current)  # the worker dies before its acknowledgement
    assert counted(huey.storage.queue) == {state: 1}


def test_a_task_that_completes_its_own_job_keeps_its_successor(huey):
    @huey.task(context=True)
    def first(task):
        with huey.storage.db.transaction() as tx:
            tx.done(task.receipt)
        return 1

    huey.enqueue(first.s().then(huey.task()(echo)))
    assert (work(huey), work(huey), counted(huey.storage.queue)) == (1, 1, {})


def deposit_task(huey, during=echo, after=echo, **options):
    """Enqueue a task whose transaction does not retry. Return its result and the accounts."""
    db = huey.storage.db
    accounts = db.create_collection("accounts")
    accounts.put("ada", {"credit": 0})

    @huey.task(context=True, **options)
    def deposit(task):
        with db.transaction() as tx:
            tx.update("accounts", "ada", {"$inc": {"credit": 1}})
            tx.done(task.receipt)
            outside(during)
        after()
        return "deposited"

    return deposit(), accounts


def raising(*errors):
    """Return a function that raises each of the errors once."""
    left = list(errors)

    def call():
        if left:
            raise left.pop(0)

    return call


def test_a_task_whose_commit_conflicts_runs_again(huey):
    def interfere():
        if accounts["ada"]["credit"] < 70:  # more often than max_attempts
            accounts.update("ada", {"$inc": {"credit": 10}})

    result, accounts = deposit_task(huey, interfere)
    work(huey)
    assert (result(), accounts["ada"]["credit"]) == ("deposited", 71)


def test_a_task_that_always_conflicts_becomes_a_dead_job(new_huey):
    huey = new_huey(max_attempts=1)
    _, accounts = deposit_task(huey, lambda: accounts.update("ada", {"$inc": {"runs": 1}}))
    work(huey)
    assert accounts["ada"].fields == {"credit": 0, "runs": 20}
    assert "ConflictError" in huey.storage.queue.jobs.find_one({"state": "dead"})["error"]


@pytest.mark.parametrize(
    "error",
    [velocity.UnavailableError("no reply", outcome="unknown"), velocity.MemoryLimitError("full")],
)
def test_a_task_that_the_database_could_not_commit_is_delivered_again(huey, error):
    result, accounts = deposit_task(huey, raising(error))
    ended = []
    huey.post_execute()(lambda task, value, exception: ended.append(exception))
    assert (work(huey), result()) == (None, None)
    assert (work(huey), accounts["ada"]["credit"], ended) == ("deposited", 1, [error, None])


def test_a_worker_that_lost_its_lease_does_not_overwrite_the_result(huey):
    result, accounts = deposit_task(huey)
    lose_lease(huey, stale := huey.dequeue())
    work(huey)
    huey.execute(stale)
    assert (result(), accounts["ada"]["credit"]) == ("deposited", 1)


@pytest.mark.parametrize("error", [ValueError, KeyboardInterrupt])
def test_a_task_that_fails_after_its_commit_is_not_repeated(huey, error):
    huey.signal(signals.SIGNAL_INTERRUPTED)(lambda _, task: huey.enqueue(task))
    _, accounts = deposit_task(huey, after=raising(error), retries=3)
    work(huey)
    assert (accounts["ada"]["credit"], counted(huey.storage.queue)) == (1, {})


def test_a_task_that_fails_before_its_commit_has_the_retries_of_huey(huey):
    result, accounts = deposit_task(huey, fail, retries=1)
    work(huey), work(huey)
    assert (accounts["ada"]["credit"], counted(huey.storage.queue)) == (0, {})
    with pytest.raises(TaskException, match="ValueError"):
        result()


def test_a_conflict_in_a_task_that_does_not_commit_its_job_is_its_result(huey):
    result = huey.task()(raising(velocity.ConflictError("changed")))()
    work(huey)
    with pytest.raises(TaskException, match="ConflictError"):
        result()


def test_a_chord_counts_a_redelivered_member_once(huey):
    task = huey.task()(echo)
    result = huey.enqueue(chord([task.s(1), task.s(2)], task))
    lose_lease(huey, stale := huey.dequeue())
    huey.execute(stale)
    assert [work(huey) for _ in range(3)] == [2, 1, [1, 2]]
    assert (result(), counted(huey.storage.queue)) == ([1, 2], {})


def test_a_handler_can_write_when_the_callback_of_a_chord_is_enqueued(huey):
    task = huey.task()(echo)
    huey.enqueue(chord([task.s(1)], task))
    huey.signal(signals.SIGNAL_ENQUEUED)(lambda _, task: huey.put("enqueued", task.args))
    assert work(huey) == 1 and huey.get("enqueued") == ([1],)


def test_a_task_is_not_enqueued_inside_a_transaction_but_its_lock_works(huey):
    task, lock = huey.task()(echo), huey.lock_task("report")
    with huey.storage.db.transaction():
        with pytest.raises(velocity.VelocityError, match="open transaction"):
            task(1)
        assert all(step() for step in (lock.acquire, lock.clear))
    assert huey.pending_count() == 0


def test_concurrent_members_fire_a_chord_once(huey):
    task = huey.task()(echo)
    huey.enqueue(chord([task.s(n) for n in range(40)], task))
    with ThreadPoolExecutor(4) as pool:
        list(pool.map(huey.execute, [huey.dequeue() for _ in range(40)]))
    assert (work(huey), counted(huey.storage.queue)) == (list(range(40)), {})


@pytest.mark.parametrize("enqueued_by_handler", [False, True])
def test_an_interrupted_task_returns_once(huey, enqueued_by_handler):
    @huey.task()
    def interrupted():
        raise KeyboardInterrupt

    if enqueued_by_handler:
        huey.signal(signals.SIGNAL_INTERRUPTED)(lambda _, task: huey.enqueue(task))
    interrupted()
    work(huey)
    assert counted(huey.storage.queue) == {"ready": 1}


def test_an_interrupted_task_keeps_its_position(huey):
    @huey.task()
    def interrupted():
        raise KeyboardInterrupt

    ids = [interrupted().id for _ in range(3)]
    huey.execute(huey.dequeue())
    assert [task.id for task in huey.pending()] == ids


@pytest.mark.parametrize(("max_attempts", "state"), [(2, "delayed"), (1, "dead")])
def test_an_unknown_task_is_kept(new_huey, max_attempts, state):
    new_huey().task()(echo)()
    huey = new_huey(max_attempts=max_attempts)
    with pytest.raises(HueyException, match="not found"):
        huey.dequeue()
    assert counted(huey.storage.queue) == {state: 1}


def test_a_result_that_cannot_be_pickled_is_reported(huey):
    result = huey.task(name="unpicklable")(lambda: threading.Lock())()
    work(huey)  # Huey treats it as an exception of the task
    with pytest.raises(TaskException, match="pickle"):
        result()
    assert counted(huey.storage.queue) == {}


def test_a_task_whose_result_is_too_large_is_done_without_it(huey, caplog):
    result = huey.task(name="large", retries=3)(lambda: bytes(17 << 20))()
    work(huey)
    assert result() is None and counted(huey.storage.queue) == {}
    assert "is not stored" in caplog.text


def test_a_committed_task_is_not_retried_for_a_result_that_cannot_be_pickled(huey):
    @huey.task(context=True, retries=3)
    def commit(task):
        with huey.storage.db.transaction() as tx:
            tx.done(task.receipt)
        return threading.Lock()

    commit()
    work(huey)
    assert counted(huey.storage.queue) == {}


def test_an_argument_for_the_next_task_that_cannot_be_pickled_makes_a_dead_job(new_huey):
    huey = new_huey(results=False)

    @huey.task(context=True)
    def first(task):
        task.on_complete.extend_data(threading.Lock())

    huey.enqueue(first.s().then(huey.task()(echo)))
    with pytest.raises(TypeError, match="pickle"):
        work(huey)
    assert counted(huey.storage.queue) == {"dead": 1}


def test_a_result_for_the_next_task_that_cannot_be_pickled_is_reported(new_huey):
    huey = new_huey(results=False)
    first = huey.task(name="unpicklable")(lambda: threading.Lock())
    huey.enqueue(first.s().then(huey.task()(echo)).error(huey.task(name="handler")(echo)))
    work(huey)  # Huey treats it as an error of the task
    assert "pickle" in str(work(huey))
    assert counted(huey.storage.queue) == {}


def test_several_consumers_enqueue_a_periodic_task_once(new_huey):
    for number, _ in enumerate(attempts()):
        minute, hueys = time.time() // 60, [new_huey(f"app{number}") for _ in range(3)]
        for huey in hueys:
            for name in ("first", "second"):
                huey.periodic_task(crontab(), name=name)(echo)
            huey.create_consumer()._create_scheduler().enqueue_periodic_tasks(None)
        if time.time() // 60 == minute:
            break
    assert [task.name for task in huey.pending()] == ["first", "second"]


def test_a_blocking_read_waits_for_the_result(huey):
    result = huey.task()(echo)(7)
    with pytest.raises(ResultTimeout):
        result.get(blocking=True, timeout=0.01)
    with ThreadPoolExecutor(1) as pool:
        waiting = pool.submit(result.get, blocking=True, timeout=2 * DEADLINE)
        work(huey)
        assert waiting.result(DEADLINE) == 7


@pytest.mark.parametrize("name", ["report", "long" * 100], ids=["short", "long"])
def test_a_lock_excludes_others_and_is_not_flushed_by_them(huey, new_huey, name):
    other = new_huey()
    with huey.lock_task(name):
        assert other.flush_locks(name) == set()
        assert other.is_locked(name)
        for take in (other.lock_task(name).__enter__, other.lock_task(name).acquire):
            with pytest.raises(TaskLockedException):
                take()
    assert not other.is_locked(name)


def test_a_redelivered_task_waits_for_the_lock_of_its_dead_worker(huey):
    lock = huey.lock_task("report")
    huey.task()(lock(echo))("ran")
    assert next_task(huey).receipt.retry()
    abandoned = huey.storage.db.lock(f"huey:{lock._key}", lease=0.3)
    assert abandoned.acquire(0, renew=False)
    assert work(huey) == "ran"


def test_another_process_can_release_an_explicitly_acquired_lock(huey, new_huey):
    other = new_huey()
    huey.lock_task("report").acquire()  # no deadline: it does not wait
    with pytest.raises(TaskLockedException), other.lock_task("report"):
        pass
    assert other.lock_task("report").release()
    assert not huey.is_locked("report")


def test_a_holder_whose_ttl_has_ended_does_not_release_the_next(huey, new_huey):
    other = new_huey().lock_task("report")
    with huey.lock_task("report", ttl=0.01):
        eventually(lambda: not other.is_locked())
        other.__enter__()
    assert other.is_locked()
    assert other.clear()


def test_immediate_mode_does_not_open_the_database(tmp_path):
    huey = VelocityHuey(url=f"velocity://{tmp_path}/unused", immediate=True)
    task = huey.task()(huey.lock_task("lock")(echo))
    assert [task(1)(), task(2)(), huey.enqueue(chord([task.s(3)], task))()] == [1, 2, [3]]
    assert list(tmp_path.iterdir()) == []


def test_the_storage_works_with_a_plain_huey(url, huey):
    plain = Huey("app", storage_class=VelocityStorage, url=url, lease=HOUR, read_timeout=0.001)
    task = plain.task()(echo)
    task(1)
    task.schedule((2,), delay=HOUR)
    assert (work(plain), work(plain), plain.dequeue(), plain.scheduled_count()) == (
        1,
        None,
        None,
        1,
    )
    huey.task()(echo)
    work(huey)  # a VelocityHuey takes over the schedule
    assert counted(huey.storage.queue) == {"delayed": 1}


def test_any_name_has_its_own_queue(new_huey):
    hueys = [new_huey(name) for name in ("/srv/db.sqlite3", "/srv/db_sqlite3", "ü" * 300, "")]
    for huey in hueys:
        huey.task()(echo)()
    assert [len(huey) for huey in hueys] == [1] * 4


@pytest.mark.parametrize(
    "setting", [{"url": None}, {"url": "data"}, {"lease": 0}, {"read_timeout": 0}], ids=str
)
def test_a_consumer_rejects_a_wrong_setting(new_huey, setting):
    with pytest.raises(velocity.ConfigError, match=f"{next(iter(setting))} must be"):
        new_huey(**setting).create_consumer()
