"""What the calls of a queue cost with many workers and many jobs."""

import time
from contextlib import ExitStack, closing

import pytest

import velocity
from support.growth.mongodb_profile import Profile
from support.mongodb import TIMEOUT, new_database
from support.mongodb_traffic import exchanged
from support.queues import BRIEF, HOUR, LARGE
from support.threads import run_threads
from support.waiting import DEADLINE, eventually
from velocity.py.api.queue import events
from velocity.py.mongodb.queue.survey import TIMERS_MAX

WORKERS = 12


@pytest.fixture(scope="module")
def url():
    with new_database() as url:
        yield url


@pytest.fixture(scope="module")
def clients(url):
    with ExitStack() as stack:
        yield [stack.enter_context(velocity.connect(url, timeout=TIMEOUT)) for _ in range(WORKERS)]


@pytest.mark.parametrize(("topics", "rules"), [(None, False), (["a", "b"], False), (None, True)])
def test_a_claim_is_one_command_with_twelve_workers(clients, request, topics, rules):
    queue = clients[0].queue(f"jobs-{request.node.callspec.id}", lease=HOUR)
    ids = [queue.put(n, topic="a", key=str(n) if rules else None) for n in range(12)]
    assert all(job.retry(BRIEF) for job in queue.claim_many(6))
    for n in range(6):
        times = {"delay": BRIEF} if n % 2 else {"ttl": HOUR}
        ids += queue.put_many(range(40), topic="ab"[n // 3], priority=n % 3, **times)
    queue.put_many(range(20), topic="a", priority=9, delay=HOUR)
    eventually(lambda: queue.counts()["ready"] == len(ids))
    order = {job.id: n for n, job in enumerate(queue.list("ready", limit=len(ids)))}
    queues = [db.queue(queue.name, lease=HOUR) for db in clients]

    def work(n):
        return [order[queues[n].claim(topics, renew=False).id] for _ in ids[::WORKERS]]

    began = time.monotonic()
    with exchanged(catalog=True) as seen:
        claimed = run_threads(work, WORKERS)
    assert sorted(sum(claimed, [])) == list(range(len(ids)))
    assert all(its == sorted(its) for its in claimed)
    assert seen.names.count("findAndModify") == len(ids)
    # With keys, each second has a survey and a step of the sweep. Every tenth reads the clock.
    seconds = time.monotonic() - began
    assert len(seen.names) - len(ids) <= WORKERS * 2 * (rules * (seconds + 1) + seconds // 10 + 1)
    assert rules or len(seen.names) <= 2 * len(ids)


def test_the_losers_of_a_claim_across_shards_do_not_chase_the_winner(clients):
    clients[0].create_collection("spread")
    queues = [db.queue("spread", lease=HOUR) for db in clients]
    count = len(queues[0].put_many(range(8 * WORKERS)))

    def work(n):
        return [job.body for job in iter(lambda: queues[n].claim(renew=False), None)]

    with exchanged() as seen:
        claimed = run_threads(work, WORKERS)
    assert sorted(sum(claimed, [])) == list(range(count))
    assert all(its == sorted(its) for its in claimed)
    assert seen.names.count("findAndModify") < WORKERS / 2 * count


def test_a_claim_examines_no_backlog(db, url):
    queue = db.queue("backlog", lease=HOUR)
    queue.put_many(range(300), topic="later", priority=2, delay=HOUR)
    queue.put_many(range(300), topic="due", priority=1, delay=BRIEF)
    queue.put_many(range(300), topic="ready")
    eventually(lambda: queue.counts()["ready"] == 600)
    with closing(Profile(url.rpartition("/")[2])) as profile:

        def claim(topics, most=30):
            before, job = profile.examined(), queue.claim(topics, renew=False)
            assert 0 < profile.examined() - before < most
            return job.topic, job.body

        assert claim(None) == ("due", 0) and claim(["later", "ready"]) == ("ready", 0)
        assert claim(["due", "ready", *map(str, range(100))], 280) == ("due", 1)
        queue.pause("due")
        assert claim(None) == ("ready", 1)


@pytest.fixture
def profiled():
    """A queue in a new database, and a function that counts the work done there."""
    with new_database() as url, velocity.connect(url, timeout=TIMEOUT) as db:
        queue = db.queue("jobs", lease=HOUR)
        with closing(Profile(url.rpartition("/")[2])) as profile:
            yield queue, profile.examined


@pytest.mark.slow
@pytest.mark.parametrize("options", [{}, {"delay": BRIEF}, {"key": "k"}], ids=str)
def test_claims_pass_each_expired_job_once(profiled, options):
    queue, examined = profiled
    queue.put_many(range(300), ttl=1, **options)
    removable = time.time() + 2  # the dates of the TTL index are rounded up
    queue.put_many(["first", "second"], **options)
    eventually(lambda: time.time() > removable)
    assert queue.claim(wait=DEADLINE).done()
    before = examined()
    assert queue.claim(renew=False).body == "second"
    assert 0 < examined() - before < 60


@pytest.mark.slow
def test_a_turn_examines_none_of_the_delayed_jobs_of_its_key(profiled):
    queue, examined = profiled
    queue.configure(key_limit=2)
    queue.put_many(range(1000), key="k", delay=HOUR)
    before = examined()
    queue.put("now", key="k")
    assert queue.claim(renew=False).done()
    assert 0 < examined() - before < 600  # with up to two steps of the sweep


def test_a_claim_recovers_a_bounded_number_of_leases(db, other):
    queue = db.queue("abandoned", lease=HOUR)
    queue.put_many(range(3 * TIMERS_MAX))
    queue.put("own", topic="rare")
    queue.jobs.update_where({}, {"$set": {"state": "held", "attempts": 1, "token": 1}})
    assert other.queue("abandoned").claim(renew=False).body == 0
    assert queue.jobs.count({"state": "ready"}) == TIMERS_MAX - 1
    assert queue.claim("rare", renew=False).body == "own"


def test_leases_are_renewed_together_without_their_bodies(db):
    queue = db.queue("large", lease=HOUR)
    queue.put_many([LARGE] * 4)
    leases = [[job.id, job._token, 2 * HOUR * 10**9] for job in queue.claim_many(4, renew=False)]
    with exchanged() as seen:
        assert queue._state.store.change_leases(events.RENEW, leases, 0) == [True] * 4
    assert [name for name in seen.names if name != "hello"] == ["find", "update"]
    assert max(seen.sizes) < len(LARGE)


def test_acquiring_a_lock_commits_no_transaction(db):
    with db.lock("report"), exchanged() as seen:
        assert not db.lock("report").acquire(0)
    assert "findAndModify" in seen.names and "commitTransaction" not in seen.names
