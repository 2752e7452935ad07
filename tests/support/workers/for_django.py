"""The application for Django's `velocity_worker`."""

import django
from django.conf import settings
from django.core.management import execute_from_command_line
from django.tasks import task

from support.workers.tasks import LEASE, URL, main, perform

OPTIONS = {"url": URL, "lease": LEASE}
settings.configure(
    INSTALLED_APPS=["velocity.django"],
    TASKS={"default": {"BACKEND": "velocity.django.TaskBackend", "OPTIONS": OPTIONS}},
)
django.setup()


@task
def run(name, padding):
    return perform(name, padding)


if __name__ == "__main__":
    main(run.enqueue, lambda _signal: execute_from_command_line(["manage", "velocity_worker"]))
