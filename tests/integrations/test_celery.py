"""The Celery transport, result backend and scheduler, without workers."""

import contextlib
import hashlib
import importlib
import sys
from datetime import UTC, datetime, timedelta

import pytest

pytest.importorskip("celery")

import kombu
from celery import Celery
from celery.app.task import Context
from celery.app.trace import trace_task
from kombu.asynchronous import Hub

import velocity
from support.celery_app import application
from support.queues import HOUR, counted
from support.waiting import DEADLINE, eventually, repeat_until
from velocity.celery import Scheduler
from velocity.py.integrations.databases import database

LONG_AGO = datetime(2000, 1, 1, tzinfo=UTC)


@pytest.fixture
def url(tmp_path):
    url = f"velocity://{tmp_path}/db"
    with database(url):
        yield url


def test_the_binding_of_a_temporary_queue_is_renewed(url):
    with kombu.Connection(url, transport_options={"binding_ttl": 0.3}) as connection:
        queue = kombu.Queue("q", kombu.Exchange("e", "fanout"), auto_delete=True)
        queue(connection.channel()).declare()
        bindings = database(url)["celery_bindings"]
        eventually(lambda: any(each.version > 1 for each in bindings.scan()))
    eventually(lambda: not list(bindings.scan()))


def test_a_rejected_message_is_dead_after_its_attempts(url):
    options = {"max_attempts": 2, "lease": 3600}
    with kombu.Connection(url, transport_options=options) as connection:
        queue = connection.SimpleQueue("q")
        queue.put("poison")
        for redelivered in (False, True):
            message = queue.get_nowait()
            assert message.delivery_info["redelivered"] is redelivered
            message.requeue()
    assert database(url).queue("celery_messages").counts()["dead"] == 1


def test_a_task_with_an_eta_waits_in_the_database(url):
    with kombu.Connection(url) as connection:
        headers = {"task": "later", "eta": "2060-01-01T00:00:00+00:00"}
        connection.SimpleQueue("q").put([], headers=headers)
    assert database(url).queue("celery_messages").counts()["delayed"] == 1


@pytest.mark.parametrize("queues", [("tasks", "w.pidbox"), ("w.pidbox", "tasks")], ids="-".join)
def test_a_task_does_not_overtake_an_earlier_command(url, queues):
    received = []
    with contextlib.closing(Hub()) as hub, kombu.Connection(url) as connection:
        for name in queues:
            consumer = kombu.Consumer(connection.channel(), [kombu.Queue(name)], no_ack=True)
            consumer.register_callback(lambda body, message: received.append(body))
            consumer.consume()
        connection.Producer().publish("revoke", routing_key="w.pidbox")
        connection.Producer().publish("task", routing_key="tasks")
        connection.register_with_event_loop(hub)
        for _ in repeat_until(lambda: len(received) == 2):
            hub.run_once()
    assert received == ["revoke", "task"]


def test_urls_are_kept_and_their_tokens_are_hidden(url):
    connection = kombu.Connection("velocity://a:1,b:2?token=secret&timeout=1")  # never connects
    assert connection.clone().as_uri() == "velocity://a:1,b:2?token=**&timeout=1"
    with pytest.raises(velocity.ConfigError, match="semicolon"):
        kombu.Connection(f"{url};{url}").connect()


@pytest.fixture
def addresses(tmp_path):
    """The address and the socket of a server that requires the token `s3cret`."""
    digest = hashlib.sha256(b"s3cret").hexdigest()
    with velocity.open(access=[velocity.Grant("admin", token_hashes=[f"sha256:{digest}"])]) as db:
        server = velocity.serve(db, "127.0.0.1:0", f"unix:{tmp_path}/socket")
        yield {"address": server.addresses[0], "socket": tmp_path / "socket"}


@pytest.mark.parametrize("form", ["{address}?", "{address},{address}?", "?socket={socket}&"])
def test_a_server_with_a_token_which_reports_do_not_show(tmp_path, addresses, form):
    url = f"velocity://{form.format(**addresses)}timeout={DEADLINE}&token=s3cret"
    with application(tmp_path, url, HOUR) as app, app.connection() as connection:
        result = app.tasks["note"].delay("a")
        message = connection.SimpleQueue(app.amqp.queues["celery"]).get(timeout=DEADLINE)
        app.backend.mark_as_done(message.headers["id"], "b")
        message.ack()
        assert result.get(timeout=DEADLINE) == "b"

        statistics = connection.info() | {"password": None}  # as in `inspect stats`
        shown = app.bugreport(), app.conf.table(), app.backend.as_uri(), statistics
        assert "s3cret" not in str(shown)
        with connection.clone() as clone:
            assert clone.connect().broker.db is database(url)
            assert clone.as_uri(include_password=True) == url


def test_the_token_of_a_result_backend_can_be_an_option(url, addresses):
    backend = f"velocity://{addresses['address']}?timeout={DEADLINE}"
    with Celery(broker=url, backend=backend, set_as_current=False) as app:
        app.conf.result_backend_transport_options = {"token": "s3cret"}
        with app.backend.database:
            app.backend.mark_as_done("id", 1)
            assert app.AsyncResult("id").get(timeout=DEADLINE) == 1
        assert "s3cret" not in app.bugreport()


@pytest.fixture
def app(tmp_path, url):
    with application(tmp_path, url, HOUR) as app:
        yield app


def test_a_scheduler_with_outdated_entries_does_not_repeat_a_run(app, url):
    app.conf.beat_schedule = {"a": {"task": "note", "schedule": HOUR, "last_run_at": LONG_AGO}}
    first, second = Scheduler(app), Scheduler(app)
    first.tick()
    with pytest.raises(velocity.ConflictError, match="another scheduler"):
        second.apply_entry(second.schedule["a"], second.producer)
    first.close()
    assert second.tick() > 0
    second.close()
    assert counted(database(url).queue("celery_messages")) == {"ready": 1}


def failing_once(error):
    """A router that raises this error for the first task."""
    errors = [error]

    def route(*arguments, **options):
        if errors:
            raise errors.pop()

    return [route]


@pytest.mark.parametrize(
    ("error", "sent"),
    [(kombu.exceptions.OperationalError, {"ready": 1}), (ValueError, {})],
    ids=["outage", "invalid"],
)
def test_only_an_outage_leaves_a_run_due(app, url, error, sent):
    app.conf.task_routes = failing_once(error())
    app.conf.beat_schedule = {"a": {"task": "note", "schedule": HOUR, "last_run_at": LONG_AGO}}
    scheduler = Scheduler(app)
    scheduler.tick()
    scheduler.tick()
    scheduler.close()
    assert counted(database(url).queue("celery_messages")) == sent
    assert database(url)["celery_beat"].get("tests/a")["total_run_count"] == 1


def test_an_outage_is_logged_while_celery_retries_a_heartbeat(tmp_path, caplog):
    """Those retries block a worker's event loop, so no other call can report the outage."""
    url = f"velocity://?socket={tmp_path}/socket&timeout={DEADLINE}"
    with (
        velocity.open() as db,
        velocity.serve(db, f"unix:{tmp_path}/socket") as server,
        application(tmp_path, url, HOUR) as app,
        app.connection_for_write() as connection,
        app.events.Dispatcher(connection) as events,
    ):
        events.send("worker-online")
        server.close()
        database(url)._backend.pool.timeout = 0
        policy = {"max_retries": 1, "interval_start": 0}
        events.send("worker-heartbeat", retry=True, retry_policy=policy)
    assert caplog.text.count("the broker is unavailable") >= 2


def test_an_outage_of_the_broker_does_not_fail_a_chord(app, url):
    app.conf.task_routes = failing_once(kombu.exceptions.OperationalError())
    callback = app.tasks["note"].s()
    result = callback.freeze()
    app.backend.set_chord_size("group", 1)
    app.backend.mark_as_done("part", 1, Context(id="part", group="group", chord=callback))
    assert result.state == "PENDING"
    assert counted(database(url).queue("celery_messages")) == {"ready": 1}


def test_a_chord_with_a_failed_part_stores_the_failure_of_its_callback(app):
    callback = app.tasks["note"].s()
    result, request = callback.freeze(), Context(id="part", group="group", chord=callback)
    app.backend.set_chord_size("group", 1)
    app.backend.mark_as_failure("part", ValueError(), request=request)
    assert result.state == "FAILURE"


def finish_part(app, index):
    request = Context(id=str(index), group="group", group_index=index, chord=app.tasks["note"].s())
    app.backend.mark_as_done(request.id, index, request)


def test_a_chord_continues_after_its_results_have_expired(app, url):
    app.conf.result_expires = 0.05
    app.backend.set_chord_size("group", 2)
    finish_part(app, 0)
    eventually(lambda: not list(database(url)["celery_results"].scan()))
    finish_part(app, 1)
    with app.connection() as connection:
        assert connection.SimpleQueue("celery").get_nowait().payload[0] == [[0, 1]]
    eventually(lambda: not list(database(url)["celery_chords"].scan()))


@pytest.mark.parametrize("age", [{"$inc": {"renewed": -HOUR}}, {"$unset": {"renewed": 1}}])
def test_the_parts_of_a_chord_are_renewed_once_in_each_time_to_live(app, url, age):
    app.conf.result_chord_expires = HOUR
    app.backend.set_chord_size("group", 100)
    for index in range(60):
        finish_part(app, index)
    chords, now = database(url)["celery_chords"], datetime.now(UTC)
    chords.update(app.backend.get_key_for_chord("group"), age)
    finish_part(app, 60)
    finish_part(app, 61)
    _, *parts = chords.scan()
    assert max(part.version for part in parts) == 2
    assert min(part.expires for part in parts) > now + timedelta(hours=2, milliseconds=-1)


def test_a_task_whose_result_is_too_large_succeeds_without_it(app, caplog):
    @app.task(shared=False)
    def large():
        return "x" * (17 << 20)

    outcome = trace_task(large, "id", (), {}, {"called_directly": False}, app=app)
    assert len(outcome.retval) == 17 << 20 and "is not stored" in caplog.text


def test_a_scheduler_rejects_another_broker(app):
    app.conf.update(broker_url="memory://", broker_transport=None)
    with pytest.raises(velocity.ConfigError, match="requires a velocity:// broker"):
        Scheduler(app).tick()


def test_without_celery_the_error_names_the_extra(monkeypatch):
    monkeypatch.setitem(sys.modules, "celery", None)
    monkeypatch.delitem(sys.modules, "velocity.celery")
    monkeypatch.delitem(sys.modules, "velocity.py.integrations.celery")
    with pytest.raises(ImportError, match=r'pip install "\.\[celery\]"'):
        importlib.import_module("velocity.celery")
