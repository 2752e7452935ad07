"""Which messages a consumer of the Celery transport receives, and in which order."""

import contextlib
import hashlib
import random

import pytest

pytest.importorskip("celery")

import kombu
from celery.worker import state

import velocity
from support.celery_app import application
from support.queues import HOUR, counted
from support.waiting import repeat_until
from velocity.py.integrations.databases import database


@pytest.fixture
def app(tmp_path):
    with application(tmp_path, f"velocity://{tmp_path}/db", HOUR) as app:
        yield app
    state.revoked.clear()


class Consumer(contextlib.ExitStack):
    def __init__(self, app, queues=("celery",), prefetch=0, **options):
        super().__init__()
        self.connection = self.enter_context(app.connection(transport_options=options))
        self.messages, self.held = self.connection.connect().broker.messages, []
        queues = [kombu.Queue(each) if isinstance(each, str) else each for each in queues]
        self.connection.Consumer(
            queues, on_message=self.held.append, prefetch_count=prefetch
        ).consume()

    def receive(self):
        """Receive all that can be delivered, and return the ids of the held tasks."""
        with contextlib.suppress(TimeoutError):
            for _ in repeat_until(lambda: False):
                self.connection.drain_events(timeout=0)
        return [message.headers.get("id") for message in self.held]

    def crash(self):
        """End all leases, also those of undelivered messages."""
        self.messages.jobs.update_where({"state": "held"}, {"due": 1})


def send(app, *ids, **options):
    for id in ids:
        app.tasks["note"].apply_async(task_id=id, **options)


@pytest.mark.parametrize("prefetch", [1, 4, 0])
@pytest.mark.parametrize(
    ("strategy", "expected"),
    [
        (None, "c1 a1 b1 c2 b2 c3"),
        ("round_robin", "c1 a1 b1 c2 b2 c3"),
        ("priority", "b1 b2 c1 c2 c3 a1"),
        ("sorted", "a1 b1 b2 c1 c2 c3"),
    ],
)
def test_the_order_of_queues(app, strategy, expected, prefetch):
    send(app, "c1", "c2", "c3", queue="c", priority=9)
    send(app, "a1", queue="a")
    send(app, "b1", "b2", queue="b")
    with Consumer(app, ["b", "empty", "c", "a"], prefetch, queue_order_strategy=strategy) as worker:
        for id in expected.split():
            assert worker.receive()[0] == id
            worker.held.pop(0).ack()


def test_an_unknown_order_of_queues_is_rejected(app):
    with pytest.raises(velocity.ConfigError, match="queue_order_strategy must be one of"):
        with Consumer(app, queue_order_strategy="priorities"):
            pass


def test_workers_with_the_same_name_have_separate_mailboxes(app):
    mailbox = [app.control.mailbox.get_queue("worker")]
    with Consumer(app, mailbox) as old:
        app.control.enable_events()
        with Consumer(app, mailbox) as new:
            app.control.enable_events()
            assert len(old.receive()) == 2
            old.close()
            app.control.enable_events()
            assert len(new.receive()) == 2
    assert not counted(new.messages)


# --- revocations ---


def discarded(app):
    with Consumer(app) as worker:
        worker.receive()
    return set(state.revoked)


@pytest.mark.parametrize("settings", [{}, {"task_serializer": "pickle"}, {"task_protocol": 1}])
def test_a_later_consumer_discards_revoked_tasks(app, settings):
    app.conf.update(settings)
    send(app, "before", "kept", "long" * 1000)
    app.control.revoke(["before", "after"])
    app.control.terminate("long" * 1000)
    send(app, "after")
    assert discarded(app) == {"before", "after", "long" * 1000}


@pytest.mark.parametrize("stamps", [{"batch": "x"}, {"batch": ["x", "z"]}, ["batch=x"]])
def test_a_later_consumer_discards_tasks_with_revoked_stamps(app, stamps):
    for id, stamp in {"kept": "y", "one": "x", "list": ["y", "x"]}.items():
        signature = app.tasks["note"].s().set(task_id=id)
        signature.stamp(batch=stamp)
        signature.delay()
    app.control.revoke_by_stamped_headers(stamps)
    app.control.revoke_by_stamped_headers({"batch": "y"}, destination=["another worker"])
    signature.set(task_id="later").delay()
    assert discarded(app) == {"one", "list"}


def test_an_expired_revocation_applies_only_to_earlier_messages(app, monkeypatch):
    monkeypatch.setattr(state, "REVOKE_EXPIRES", 0)
    send(app, "waiting")
    app.control.revoke(["waiting", "reused"])
    send(app, "reused")
    assert discarded(app) == {"waiting"}


@pytest.mark.parametrize(("expires", "kept"), [(0, "cde"), (HOUR, "abcde")])
def test_only_expired_revocations_are_limited_in_number(app, monkeypatch, expires, kept):
    monkeypatch.setattr(state, "REVOKE_EXPIRES", expires)
    monkeypatch.setattr(state, "REVOKES_MAX", 3)
    send(app, *"abcde")
    for id in "abcde":
        app.control.revoke(id)
    assert discarded(app) == set(kept)


def test_a_grant_without_the_revocations_is_rejected(tmp_path):
    names = ["celery_messages", "celery_bindings"]
    hashes = [f"sha256:{hashlib.sha256(b'secret').hexdigest()}"]
    grant = velocity.Grant("read-write", collections=names, token_hashes=hashes)
    with velocity.open(access=[grant]) as db, velocity.serve(db, "127.0.0.1:0") as server:
        url = f"velocity://{server.addresses[0]}?token=secret"
        with application(tmp_path, url, HOUR) as app:
            with pytest.raises(velocity.PermissionDeniedError, match="celery_revocations"):
                send(app, "a")
        assert not len(db["celery_messages"])


# --- crashes ---


@pytest.mark.parametrize("seed", range(12))
def test_exactly_the_messages_that_crash_their_consumer_are_dead(app, seed):
    rng, ids, finished = random.Random(seed), [str(number) for number in range(20)], []
    poison, max_attempts = rng.sample(ids, 3), rng.choice([2, 3, 6])
    queues = rng.choice(["a", "abc"])
    for id in ids:
        send(app, id, queue=rng.choice(queues), priority=rng.randrange(2))
    messages = database(app.conf.broker_url).queue("celery_messages")
    for _ in repeat_until(lambda: set(counted(messages)) == {"dead"}):
        with Consumer(app, queues, rng.choice([0, 2, 8]), max_attempts=max_attempts) as worker:
            while (held := worker.receive()) and (id := rng.choice(held)) not in poison:
                worker.held.pop(held.index(id)).ack()
                finished.append(id)
            worker.crash()
    assert sorted(finished + poison) == sorted(ids)


def test_repeated_crashes_halve_the_prefetch_limit(app):
    send(app, *"abcdefgh")
    for limit in 8, 8, 4, 2, 1, 1:
        with Consumer(app, prefetch=8, max_attempts=None) as worker:
            assert len(worker.receive()) == limit
            worker.crash()


def test_rejections_do_not_lower_the_prefetch_limit(app):
    send(app, *"ab")
    with Consumer(app, prefetch=2, max_attempts=4) as worker:
        for _ in range(4):
            assert len(worker.receive()) == 2
            worker.held.pop().requeue()
            worker.held.pop().requeue()
        assert counted(worker.messages) == {"dead": 2}


def test_a_single_attempt_is_not_repeated(app):
    send(app, *"ab")
    with Consumer(app, max_attempts=1) as worker:
        assert worker.receive() == ["a", "b"]
        worker.crash()
        assert counted(worker.messages) == {"dead": 2}
