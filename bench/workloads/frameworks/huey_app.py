"""Huey with its default settings, which store results."""

from huey import RedisHuey
from huey.api import Result

from bench.workloads.frameworks.task import SOCKET, URL, now, run

if URL:
    from velocity.huey import VelocityHuey

    huey = VelocityHuey("bench", url=URL)
else:
    huey = RedisHuey("bench", url=f"unix://{SOCKET}")
task = huey.task()(run)


def enqueue(number: int) -> Result:
    return task(number, now())


def result(handle: Result) -> int | None:
    return handle.get()
