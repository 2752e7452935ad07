"""The job store for APScheduler, shared by several schedulers in one process."""

import asyncio
import hashlib
import sys
import threading
from datetime import UTC, datetime, timedelta

import pytest

pytest.importorskip("apscheduler")

from apscheduler import events as codes
from apscheduler.executors.debug import DebugExecutor
from apscheduler.executors.pool import ProcessPoolExecutor, ThreadPoolExecutor
from apscheduler.jobstores.base import JobLookupError
from apscheduler.schedulers.asyncio import AsyncIOScheduler
from apscheduler.schedulers.background import BackgroundScheduler
from apscheduler.triggers.interval import IntervalTrigger

import velocity
from support.processes.children import run_in_fork
from support.queues import HOUR
from support.schedulers import events, hold, open_gate, record
from support.waiting import after_expiry, attempts, eventually, join, run_async
from velocity.apscheduler import JobStore
from velocity.py.integrations.apscheduler.rounds import BATCH
from velocity.py.integrations.databases import database

BRIEF = 0.2  # seconds of a lease. No test requires it to last


@pytest.fixture
def url(tmp_path):
    with database(url := f"velocity://{tmp_path}/db"):
        yield url


@pytest.fixture
def start(url, tmp_path):
    """Start a scheduler that runs its jobs within its rounds. Its store is its attribute `store`."""
    started = []

    def start(lease=HOUR, paused=False, url=url, executor=None, **options):
        store = JobStore(url, lease=lease, **options)
        scheduler = BackgroundScheduler(
            jobstores={"default": store},
            executors={"default": executor or DebugExecutor()},
            job_defaults={"misfire_grace_time": HOUR},
            timezone="UTC",
        )
        scheduler.store = store
        scheduler.start(paused)
        started.append(scheduler)
        return scheduler

    yield start
    open_gate(tmp_path)
    for scheduler in started:
        if scheduler.running:
            assert scheduler._thread.is_alive()
            scheduler.shutdown()
    database(url).close()
    for thread in threading.enumerate():
        if thread.name == "velocity-apscheduler":
            join(thread)


@pytest.fixture
def add(tmp_path):
    def add(scheduler, id, trigger=None, function=record, **options):
        return scheduler.add_job(function, trigger, (tmp_path, id), id=id, **options)

    return add


@pytest.fixture
def fired(tmp_path, add):
    def fired(scheduler):
        """Return the runs so far, after those that are due."""
        add(scheduler, last := f"last {sum(events(tmp_path).values())}")
        eventually(lambda: events(tmp_path)[last])
        return {id: n for id, n in events(tmp_path).items() if not id.startswith("last")}

    return fired


def leading(scheduler):
    eventually(lambda: scheduler.store.is_leader)
    return scheduler


def now():
    return datetime.now(UTC)


def test_a_job_of_another_scheduler_wakes_the_leader_and_fires_once(start, add, fired):
    leader, others = leading(start()), [start(), start()]
    for number in range(30):
        add(others[number % 2], str(number))
    assert fired(others[0]) == {str(number): 1 for number in range(30)}
    assert [each.store.is_leader for each in (leader, *others)] == [True, False, False]
    assert leader.get_jobs() == []


def test_a_grant_without_the_queue_of_runs_is_rejected(start):
    names = ["apscheduler_jobs", "velocity_locks"]
    hashes = [f"sha256:{hashlib.sha256(b'secret').hexdigest()}"]
    grant = velocity.Grant("read-write", collections=names, token_hashes=hashes)
    with velocity.open(access=[grant]) as db, velocity.serve(db, "127.0.0.1:0") as server:
        with database(url := f"velocity://{server.addresses[0]}?token=secret"):
            with pytest.raises(velocity.PermissionDeniedError, match="apscheduler_jobs_runs"):
                start(url=url)


def test_a_successor_starts_the_rest_of_a_batch_in_order(start, add, fired, url, tmp_path):
    first, ids = start(paused=True), [f"{number:03}" for number in range(2 * BATCH + 1)]
    for id in ids:
        add(first, id)
    first.add_listener(lambda event: first.pause(), codes.EVENT_JOB_SUBMITTED)
    first.resume()
    eventually(lambda: events(tmp_path))
    assert database(url).queue("apscheduler_jobs_runs").counts()["ready"] == BATCH - 1
    assert list(fired(start()).items()) == [(id, 1) for id in ids]


def test_ties_fire_in_the_order_of_their_ids(start, add, fired):
    scheduler, moment = start(paused=True), now()
    for id in "cadb":
        add(scheduler, id, run_date=moment)
    assert [job.id for job in scheduler.get_jobs()] == list("abcd")
    scheduler.resume()
    assert list(fired(scheduler)) == list("abcd")


@pytest.mark.parametrize("end", ["pause", "shutdown"])
def test_a_paused_or_stopped_scheduler_gives_up_the_lock(start, fired, end):
    first, second = leading(start()), start()
    getattr(first, end)()
    fired(leading(second))
    assert not first.store.is_leader
    first.resume() if end == "pause" else first.start()
    second.shutdown()
    fired(leading(first))


def test_a_hung_leader_is_replaced_and_neither_fires_nor_overwrites(start, add, fired, tmp_path):
    first, moment = start(BRIEF, paused=True), now()
    add(first, "a", "interval", hold, hours=1, next_run_time=moment)
    add(first, "b", run_date=moment)
    add(first, "c", "interval", hours=1, next_run_time=moment)
    first.resume()
    eventually(lambda: events(tmp_path)["a"])
    second = start()
    assert fired(second) == {"a": 1, "b": 1, "c": 1}
    second.pause_job("a")
    open_gate(tmp_path)
    assert first.get_job("a").next_run_time is None  # this waits for the end of its round
    assert fired(second) == {"a": 1, "b": 1, "c": 1}


@pytest.mark.parametrize(
    "trigger", [None, IntervalTrigger(hours=1, jitter=60)], ids=["date", "jitter"]
)
def test_jobs_that_are_removed_during_a_round_do_not_end_it(start, add, fired, tmp_path, trigger):
    leader, client, moment = start(paused=True), start(paused=True), now()
    add(client, "a", trigger, hold, next_run_time=moment)
    add(client, "b", trigger, next_run_time=moment)
    leader.resume()
    eventually(lambda: events(tmp_path)["a"])
    client.remove_all_jobs()
    open_gate(tmp_path)
    assert (fired(client), client.get_jobs()) == ({"a": 1}, [])
    with pytest.raises(JobLookupError):
        leader.remove_job("a")


def test_a_change_that_overlaps_a_run_does_not_set_the_job_back(start, add, fired):
    client, moment = start(paused=True), now()
    add(client, "a", "interval", hours=1, next_run_time=moment)
    job = client.store.lookup_job("a")  # the first half of modify_job
    fired(start())
    job.name = "renamed"
    client.store.update_job(job)
    job = client.get_job("a")
    assert (job.name, job.next_run_time) == ("renamed", moment + timedelta(hours=1))


def test_replacing_a_job_does_not_repeat_its_latest_run(start, add, fired):
    leader, moment = start(), now()
    for _ in range(2):
        add(leader, "a", "interval", hours=1, next_run_time=moment, replace_existing=True)
        assert fired(leader) == {"a": 1}
    assert leader.get_job("a").next_run_time == moment + timedelta(hours=1)


def runs(url):
    return database(url).queue("apscheduler_jobs_runs")


SCHEDULES = {
    "cron": {"trigger": "cron", "year": 2150},
    "jitter": {"trigger": "cron", "year": 2150, "jitter": 600},
    "ended": {"trigger": "cron", "year": 2020},
    "interval": {"trigger": "interval", "hours": 1},
    "start date": {"trigger": "interval", "weeks": 10_000, "start_date": "2020-01-01"},
}


@pytest.mark.parametrize("schedule", SCHEDULES.values(), ids=SCHEDULES)
def test_adding_a_job_again_keeps_the_run_that_is_due(start, add, fired, schedule):
    client, moment = start(paused=True), now()
    add(client, "a", **schedule, next_run_time=moment)
    assert add(client, "a", **schedule, name="new", replace_existing=True).next_run_time == moment
    assert client.get_job("a").name == "new"
    assert fired(start()) == {"a": 1}


def test_adding_an_interval_job_again_does_not_postpone_it(start, add):
    client = start(paused=True)
    first = add(client, "a", "interval", hours=1)
    add(client, "a", "interval", hours=1, replace_existing=True)
    assert client.get_job("a").next_run_time == first.next_run_time
    assert (
        client.reschedule_job("a", trigger="interval", hours=1).next_run_time > first.next_run_time
    )


@pytest.mark.parametrize(
    "change",
    [
        {"hours": 2},
        {"start_date": "2150-01-01"},
        {"next_run_time": "2150-01-01"},
        {"next_run_time": None},
    ],
    ids=str,
)
def test_another_schedule_replaces_the_run_that_is_due(start, add, fired, change):
    client = start(paused=True)
    add(client, "a", "interval", hours=1, next_run_time=now())
    add(client, "a", "interval", **{"hours": 1} | change, replace_existing=True)
    assert fired(start()) == {}


@pytest.mark.parametrize(("coalesce", "count"), [(True, 1), (False, 4)])
def test_overdue_runs_follow_coalesce(start, add, fired, coalesce, count):
    leader, first = start(), now() - timedelta(days=3)
    add(
        leader,
        "a",
        "interval",
        days=1,
        next_run_time=first,
        coalesce=coalesce,
        misfire_grace_time=None,
    )
    assert fired(leader) == {"a": count}
    assert leader.get_job("a").next_run_time == first + timedelta(days=4)


@pytest.mark.parametrize("rerun", [False, True])
def test_listeners_receive_the_events_of_the_memory_store(start, add, tmp_path, url, rerun):
    scheduler, seen = leading(start(executor=ThreadPoolExecutor(), rerun=rerun)), []
    scheduler.add_jobstore("memory", "memory")
    scheduler.add_listener(seen.append, codes.EVENT_ALL & -codes.EVENT_JOB_ADDED)
    for store in ("default", "memory"):
        add(scheduler, "done", jobstore=store)
        add(scheduler, "missed", jobstore=store, run_date="2020-01-01")
        add(scheduler, "failed", function="operator:add", jobstore=store)
        add(scheduler, store, function=hold, jobstore=store)
        eventually(lambda: len(seen) % 18 == 15)
        add(scheduler, store, jobstore=store)  # one instance too many
        eventually(lambda: len(seen) % 18 == 0)
    ours, theirs = (sorted(event.code for event in part) for part in (seen[:18], seen[18:]))
    assert ours == theirs and codes.EVENT_JOB_MAX_INSTANCES in ours
    open_gate(tmp_path)
    eventually(lambda: runs(url).counts()["held"] == 0)


def test_a_shutdown_that_waits_for_a_job_gives_up_the_lock_first(start, add, fired, tmp_path):
    first, second = leading(start(executor=ThreadPoolExecutor())), start()
    add(first, "long", function=hold)
    eventually(lambda: events(tmp_path)["long"])
    (stopping := threading.Thread(target=first.shutdown)).start()
    assert fired(leading(second)) == {"long": 1}
    open_gate(tmp_path)
    join(stopping)


def test_a_leader_whose_executor_is_closed_leaves_its_runs_to_another(start, fired):
    first, second = leading(start(executor=(executor := ThreadPoolExecutor()))), start()
    executor.shutdown()
    fired(first)
    assert second.store.is_leader


@pytest.mark.slow
def test_a_run_that_the_executor_rejects_is_retried(start, fired, caplog):
    class Failing(DebugExecutor):
        def submit_job(self, job, run_times):
            if "Cannot submit job" not in caplog.text:
                raise OSError("no thread")
            super().submit_job(job, run_times)

    assert fired(start(1, executor=Failing())) == {}


def test_a_child_that_is_forked_during_a_round_can_add_jobs(start, add, fired, tmp_path):
    add(leader := start(), "a", function=hold)
    eventually(lambda: events(tmp_path)["a"])
    assert run_in_fork(lambda: add(leader, "b")) == ""
    open_gate(tmp_path)
    assert fired(leader) == {"a": 1, "b": 1}


@pytest.mark.slow
def test_a_long_round_is_not_a_misfire(start, add, fired, tmp_path):
    scheduler, moment = start(paused=True), now()
    add(scheduler, "a", function=hold, run_date=moment)
    add(scheduler, "b", run_date=moment, misfire_grace_time=10)
    scheduler.resume()
    after_expiry(moment + timedelta(seconds=11), lambda: None)
    open_gate(tmp_path)
    assert fired(scheduler) == {"a": 1, "b": 1}


def test_a_job_without_its_executor_is_kept(start, add, fired):
    add(leader := start(), "a", executor="other")
    assert (fired(leader), [job.id for job in leader.get_jobs()]) == ({}, ["a"])


@pytest.mark.slow
def test_a_delayed_run_waits_for_the_running_instance(start, add, fired, tmp_path):
    scheduler = start(2, executor=ThreadPoolExecutor())
    add(scheduler, "a", function=hold)
    eventually(lambda: events(tmp_path)["a"])
    add(scheduler, "a", run_date=now() - timedelta(minutes=30))
    assert fired(scheduler) == {"a": 1}
    open_gate(tmp_path)
    eventually(lambda: events(tmp_path)["a"] == 2)


@pytest.mark.slow
@pytest.mark.parametrize("rerun", [False, True])
def test_a_process_pool_settles_its_runs(start, fired, url, rerun):
    fired(start(executor=ProcessPoolExecutor(1), rerun=rerun))
    eventually(lambda: runs(url).counts()["held"] == 0)


def test_rerun_returns_a_coroutine_that_a_shutdown_cancels(url):
    async def main():
        scheduler = AsyncIOScheduler(jobstores={"default": JobStore(url, lease=HOUR, rerun=True)})
        scheduler.add_job(asyncio.sleep, args=[HOUR], misfire_grace_time=None)
        scheduler.start()
        await asyncio.to_thread(eventually, lambda: runs(url).counts()["held"])
        scheduler.shutdown()
        await asyncio.to_thread(eventually, lambda: runs(url).counts()["ready"])

    run_async(main())


def test_the_time_of_a_failover_is_not_a_misfire(start, add, fired, url):
    for number, _ in enumerate(attempts()):  # a stall after the failover is a misfire
        grace, lock = 2**number, database(url).lock("apscheduler:apscheduler_jobs", lease=HOUR)
        with lock:  # as a dead leader would hold it
            scheduler = start()
            add(scheduler, "long ago", run_date=now() - timedelta(hours=1), misfire_grace_time=1)
            add(
                scheduler,
                "a",
                run_date=now() - timedelta(seconds=0.7 * grace),
                misfire_grace_time=grace,
            )
            assert not lock.lost and not database(url).lock(lock.name).acquire(0.4 * grace)
        if fired(scheduler) == {"a": 1}:
            break
        scheduler.shutdown()


def test_a_job_that_cannot_be_loaded_is_skipped_and_kept(start, add, fired, monkeypatch, caplog):
    client = start(paused=True)
    add(client, "a", function="support.schedulers:hold")
    with monkeypatch.context() as patch:
        patch.delattr(sys.modules["support.schedulers"], "hold")
        leader = start()
        assert (fired(leader), leader.get_jobs()) == ({}, [])
        assert leader.store.get_next_run_time() is None
    assert caplog.text.count("Job 'a' is unusable") == 1
    assert [job.id for job in client.get_jobs()] == ["a"]


@pytest.mark.parametrize("lease", [0, "soon", None, float("inf")], ids=str)
def test_a_wrong_lease_is_rejected(lease):
    with pytest.raises(velocity.ConfigError, match="lease must be"):
        JobStore("velocity://./unused", lease=lease)


def test_a_wrong_rerun_is_rejected():
    with pytest.raises(velocity.ConfigError, match="rerun must be"):
        JobStore("velocity://./unused", rerun="sometimes")


def test_settings_may_be_strings_from_a_file(url):
    store = {"class": "velocity.apscheduler:JobStore", "url": url, "lease": "5", "name": "mine"}
    scheduler = BackgroundScheduler(
        {f"apscheduler.jobstores.default.{k}": v for k, v in store.items()}
    )
    scheduler.start(paused=True)
    assert isinstance(scheduler._lookup_jobstore("default"), JobStore)
    scheduler.shutdown()
    assert "mine" in database(url).list_collections()
