"""Resumes Celery's waiting and unacknowledged messages, and a half-finished chain and chord."""

import sys

from celery import Celery

import velocity
from support.processes.programs import Program
from support.waiting import DEADLINE
from velocity.celery import Scheduler

BEAT_INTERVAL = 99 * 365 * 86400  # seconds
UNFINISHED = ("order", "chain", "chord", "due", "unacknowledged")


def application(url: str) -> Celery:
    app = Celery("shop", broker=url, backend="velocity://")
    app.conf.update(
        broker_transport="velocity.celery:Transport",
        task_acks_late=True,
        result_expires=None,
        worker_prefetch_multiplier=1,
        broker_transport_options={"lease": 600, "max_attempts": 20, "binding_ttl": 600},
        worker_enable_remote_control=False,
        beat_schedule={
            "rare": {
                "task": "divide",
                "args": (1, 1),
                "schedule": BEAT_INTERVAL,
                "options": {"queue": "beat"},
            }
        },
    )
    order = []

    @app.task(name="divide", shared=False)
    def divide(a, b):
        return a / b

    @app.task(name="echo", shared=False)
    def echo(value):
        return value

    @app.task(name="note", shared=False)
    def note(word):
        order.append(word)
        return order

    return app


def last_run_of_beat(app: Celery) -> list:
    scheduler = Scheduler(app)
    scheduler.tick()
    entry = scheduler.schedule["rare"]
    scheduler.close()
    return [entry.total_run_count, entry.last_run_at.timestamp()]


def resume(url: str, stored: dict) -> dict:
    app = application(url)
    failed = app.AsyncResult("failed")
    observed = {
        "succeeded": app.AsyncResult("succeeded").result,
        "failed": [failed.state, type(failed.result).__name__],
        "beat": last_run_of_beat(app),
    }
    with Program([sys.executable, "-m", __name__, url], stdout=sys.stderr) as worker:
        observed |= {id: app.AsyncResult(id).get(DEADLINE) for id in UNFINISHED}
        worker.kill()
    with velocity.from_url(url) as db:
        observed["delayed"] = app.AsyncResult("delayed").state
        observed["delayed messages"] = db.queue("celery_messages").counts("later")["delayed"]
    return observed


if __name__ == "__main__":
    arguments = ["-q", "worker", "-P", "solo", "-Q", "celery,later,lost", "--without-heartbeat"]
    application(sys.argv[1]).start(arguments)
