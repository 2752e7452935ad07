"""Celery without a server. Run `python celery_app.py`: it starts a worker and sends it a chord."""

import subprocess
import sys
from pathlib import Path

from celery import Celery, chord

app = Celery("celery_app", broker="velocity://./celery-data", backend="velocity://")
app.conf.update(broker_transport="velocity.celery:Transport", task_acks_late=True)


@app.task(name="square")
def square(number):
    return number * number


@app.task(name="total")
def total(numbers):
    return sum(numbers)


if __name__ == "__main__":
    if sys.argv[1:]:
        app.start(sys.argv[1:])
    else:
        with subprocess.Popen([sys.executable, Path(__file__), "-q", "worker", "-c2"]) as worker:
            try:
                print(chord([square.s(n) for n in range(10)], total.s())().get(timeout=120))
            finally:
                worker.terminate()
