"""A site with Huey."""

from support.sites.apps import LEASE, URL, perform, serving
from velocity.huey import VelocityHuey

huey = VelocityHuey("site", url=URL, lease=LEASE)
work = huey.task()(perform)


@serving
def application(number, payload):
    huey.enqueue(work.s(number, payload, delay=None if number % 5 else 2))
