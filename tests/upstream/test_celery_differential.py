"""The same scenarios with real workers on Redis and on VelocityDB. Their outcomes must be equal."""

import gc
from functools import partial

import pytest

pytest.importorskip("celery")
pytest.importorskip("redis")

from celery import chord, group

from support.celery_site import Site, outcome
from support.cluster.clusters import free_ports
from support.queues import HOUR
from support.redis_server import redis_server, requires_redis
from support.schedulers import open_gate
from support.waiting import DEADLINE, eventually

pytestmark = [
    requires_redis,
    # Celery leaves its connections to Redis to the garbage collector.
    pytest.mark.filterwarnings("ignore:unclosed <socket.*raddr=\\(:ResourceWarning"),
]


@pytest.fixture
def on_both(tmp_path):
    """Run a scenario on each broker, and return the outcome that they agree on."""

    def run(scenario, name, url=None):
        (tmp_path / name).mkdir()
        with Site(tmp_path / name, HOUR, url) as site:
            return scenario(site)

    def compare(scenario):
        [port] = free_ports(1)
        with redis_server(tmp_path, port):
            expected = run(scenario, "redis", f"redis://127.0.0.1:{port}")
            gc.collect()  # the finalizer of a result calls Redis
        assert run(scenario, "velocity") == expected
        return expected

    return compare


def noted(site):
    """The events of the tasks, in the order of their first occurrence."""
    return [event for event in site.events if event != "ready"]


def wait_for_answers(site, workers):
    """On Redis, a worker misses the commands that are sent just after it has become ready."""
    eventually(lambda: len(site.app.control.ping(limit=workers, timeout=2)) == workers)


def stop(site, worker):
    """Begin a warm shutdown, and let the running task finish."""
    worker.terminate()
    open_gate(site.directory)
    worker.wait(DEADLINE)


@pytest.mark.parametrize("countdown", [None, 5])
def test_a_revocation_reaches_a_new_worker(on_both, countdown):
    def scenario(site):
        tasks, old = site.connect(), site.worker("old")
        result = tasks["note"].apply_async(["ran"], queue="later", countdown=countdown)
        wait_for_answers(site, 1)
        site.app.control.revoke(result.id, reply=True, limit=1, timeout=DEADLINE)
        site.worker("new")
        wait_for_answers(site, 2)
        stop(site, old)
        site.app.control.add_consumer("later")
        return eventually(partial(noted, site)), result.state

    assert on_both(scenario) == (["discarded"], "REVOKED")


def test_a_backlog_does_not_starve_other_queues(on_both):
    def scenario(site):
        tasks = site.connect()
        for queue, count in {"a": 50, "b": 3, "c": 3}.items():
            for number in range(count):
                tasks["note"].apply_async([f"{queue}{number}"], queue=queue)
        site.worker("worker", "-c1", "--queues=a,b,c,empty")
        eventually(lambda: len(noted(site)) == 56)
        return [set(noted(site)[start : start + 3]) for start in (0, 3, 6)]

    assert on_both(scenario) == [{f"{queue}{turn}" for queue in "abc"} for turn in range(3)]


def test_queues_in_sorted_order(on_both):
    def scenario(site):
        tasks = site.connect(broker_transport_options={"queue_order_strategy": "sorted"})
        for event in "b0", "a0", "b1", "a1":
            tasks["note"].apply_async([event], queue=event[0])
        site.worker("worker", "-c1", "--queues=b,a")
        eventually(lambda: len(noted(site)) == 4)
        return noted(site)

    assert on_both(scenario) == ["a0", "a1", "b0", "b1"]


def test_a_chord_outlasts_its_results(on_both):
    def scenario(site):
        tasks = site.connect(result_expires=6, result_chord_expires=6)
        site.worker("worker", "-c1")
        header = group([tasks["note"].s(number, seconds=0.5) for number in range(28)])
        return outcome(chord(header, tasks["callback"].s())())

    assert on_both(scenario) == list(range(28))


def test_workers_with_the_same_name_overlap(on_both):
    def scenario(site):
        tasks, old = site.connect(), site.worker("worker")
        long = tasks["long"].delay()
        eventually(lambda: site.events["long"])
        site.worker("worker")
        wait_for_answers(site, 2)
        stop(site, old)
        answers = site.app.control.ping(limit=1, timeout=DEADLINE)
        return len(answers), outcome(long), site.events["long"]

    assert on_both(scenario) == (1, "finished", 1)


def test_prefetched_tasks_keep_their_position_in_a_restart(on_both):
    def scenario(site):
        tasks = site.connect()
        tasks["long"].delay()
        for number in range(30):
            tasks["note"].delay(number)
        old = site.worker("old", "-c1")
        wait_for_answers(site, 1)
        inspect = site.app.control.inspect(limit=1, timeout=DEADLINE)
        eventually(lambda: len(inspect.reserved()["celery@old"]) == 3 and site.events["long"])
        stop(site, old)
        site.worker("new", "-c1")
        eventually(lambda: len(noted(site)) == 31)
        return set(noted(site)[1:11])

    assert on_both(scenario) == set("0123456789")


@pytest.mark.parametrize("whole_worker", [True, False], ids=["worker", "pool process"])
def test_tasks_survive_the_crashes_of_one_that_is_prefetched_with_them(on_both, whole_worker):
    """Redis has no limit on attempts, so the task stops crashing when it reaches ours."""
    ours = {"lease": 3, "max_attempts": 2}
    theirs = {"visibility_timeout": 3, "unacked_mutex_expire": 3, "unacked_restore_throttle": 1}

    def scenario(site):
        tasks = site.connect(
            broker_transport_options=ours | theirs, task_reject_on_worker_lost=True
        )
        # Redis loses a message if the worker dies while fetching it, so the task crashes later.
        tasks["crash"].delay(2, whole_worker, seconds=2)
        healthy = group([tasks["note"].s(number) for number in range(3)]).delay()
        site.supervise(lambda: healthy.ready() and site.events["crash"] == 2, "-c1")
        return outcome(healthy)

    assert on_both(scenario) == [0, 1, 2]
