"""A Django project in one file, with its tasks and its cache in VelocityDB.

    pip install ".[django]"
    python examples/django_site.py

It enqueues three tasks, runs them in a worker process, and prints their results. With arguments it
acts as manage.py, as in `python examples/django_site.py velocity_worker`. The data is stored in the
directory django-data.
"""

import subprocess
import sys

import django
from django.conf import settings
from django.core.cache import cache
from django.core.management import execute_from_command_line
from django.tasks import task

URL = "velocity://./django-data"

settings.configure(
    INSTALLED_APPS=["velocity.django"],
    TASKS={"default": {"BACKEND": "velocity.django.TaskBackend", "OPTIONS": {"url": URL}}},
    CACHES={"default": {"BACKEND": "velocity.django.Cache", "LOCATION": URL}},
)
django.setup()


@task
def send_welcome(address):
    if "@" not in address:
        raise ValueError(f"{address!r} is not an email address")
    return f"message {cache.incr('sent')}"


def main():
    cache.set("sent", 0, timeout=None)
    results = [
        send_welcome.enqueue("ada@example.com"),
        send_welcome.using(priority=10).enqueue("bob@example.com"),  # runs first
        send_welcome.enqueue("nobody"),  # the worker logs its traceback
    ]
    subprocess.run([sys.executable, __file__, "velocity_worker", "--burst"], check=True)
    for result in results:
        result.refresh()
        failed = result.status == "FAILED"
        outcome = result.errors[-1].exception_class_path if failed else result.return_value
        print(f"{result.args[0]}: {result.status}, {outcome}")
    print("Messages sent, according to the cache:", cache.get("sent"))


if __name__ == "__main__":
    if sys.argv[1:]:
        execute_from_command_line()
    else:
        main()
