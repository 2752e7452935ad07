"""A site with Django's tasks and cache. As a program, it is its manage.py."""

from datetime import timedelta

import django
from django.conf import settings
from django.core.cache import cache
from django.core.management import execute_from_command_line
from django.tasks import task
from django.utils import timezone

from support.sites.apps import KEEP, LEASE, URL, perform, serving

if not settings.configured:  # a worker imports this module again, for its task
    options = {"url": URL, "lease": LEASE, "keep": KEEP}
    settings.configure(
        INSTALLED_APPS=["velocity.django"],
        TASKS={"default": {"BACKEND": "velocity.django.TaskBackend", "OPTIONS": options}},
        CACHES={"default": {"BACKEND": "velocity.django.Cache", "LOCATION": URL}},
    )
    django.setup()


@task
def work(number, payload):
    perform(number, payload)


@serving
def application(number, payload):
    cache.set(str(number), payload[:1000])
    later = timezone.now() + timedelta(seconds=2)
    work.using(run_after=None if number % 5 else later).enqueue(number, payload)


if __name__ == "__main__":
    execute_from_command_line()
