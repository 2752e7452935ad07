"""The management command that runs tasks."""

import math
from argparse import ArgumentParser
from typing import Any

from django.core.exceptions import ImproperlyConfigured
from django.core.management.base import BaseCommand, CommandError
from django.tasks import task_backends

import velocity
from velocity.py.api.queue.outages import Outage
from velocity.py.integrations.django.attempt import logger, new_worker_id
from velocity.py.integrations.django.backend import TaskBackend
from velocity.py.integrations.django.shutdown import Shutdown

# A signal must not interrupt a claim, whose job would stay held for a lease. So a worker waits in a
# claim only for this many seconds, and then on a listener, which costs more to set up.
CLAIM_WAIT = 0.25


class Command(BaseCommand):  # type: ignore[misc]
    """`velocity_worker`: runs the tasks of a `TaskBackend`, one at a time."""

    help = "Run tasks from VelocityDB. SIGTERM or Ctrl-C stops the worker after its current task."

    def add_arguments(self, parser: ArgumentParser) -> None:
        """Define the options."""
        add = parser.add_argument
        add("queues", nargs="*", metavar="QUEUE", help="run tasks of these queues (default: all)")
        add("--backend", default="default", help="use this alias in TASKS (default: default)")
        add("--burst", action="store_true", help="exit once no task is ready (default: wait)")
        add("--max-tasks", type=int, metavar="N", help="exit after N tasks (default: no limit)")

    def execute(self, *args: Any, **options: Any) -> Any:
        """Delegate before the system checks, which import code that may open a database."""
        velocity.delegate_ownership()
        return super().execute(*args, **options)

    def handle(self, *args: Any, **options: Any) -> None:
        """Run tasks until a signal, `--burst` or `--max-tasks` ends the worker."""
        backend = _backend(options["backend"])
        queues = _checked_queues(backend, options["queues"])
        limit = math.inf if options["max_tasks"] is None else options["max_tasks"]
        if limit < 1:
            raise CommandError(f"--max-tasks must be at least 1, got {limit}")
        worker = Worker(backend, queues)
        report = self.stdout.write if options["verbosity"] else lambda text: None
        try:
            with Shutdown() as shutdown:
                report(f"Worker {worker.id} started. Queues: {', '.join(queues or ['all'])}")
                self.stdout.flush()
                worker.run(shutdown, options["burst"], limit)
        except KeyboardInterrupt:
            raise CommandError(f"worker {worker.id} was interrupted", returncode=130) from None
        except velocity.VelocityError as error:
            raise CommandError(str(error)) from error
        report(f"Worker {worker.id} stopped. Tasks run: {worker.count}")


class Worker:
    """The loop of the command."""

    def __init__(self, backend: TaskBackend, queues: list[str] | None) -> None:
        self.id, self.count = new_worker_id(), 0
        self._backend, self._queues = backend, queues

    def run(self, shutdown: Shutdown, burst: bool, limit: float) -> None:
        """Except in burst mode, the worker outlasts the failures of its database."""
        outage = Outage("claim tasks", logger)
        is_open = False
        while not shutdown.requested and self.count < limit:
            try:
                queue = self._backend.queue
                is_open = True
                wait = 0 if burst or outage.is_ongoing else CLAIM_WAIT
                has_worked = self._backend.work_one(wait, queues=self._queues, worker_id=self.id)
                outage.end()
                if has_worked:
                    self.count += 1
                elif burst:
                    return
                else:
                    with queue.listener(self._queues) as listener:
                        shutdown.wait(listener)
            except velocity.VelocityError as error:
                # A wrong path raises StorageError, and no retry would help.
                if burst or not (is_open or isinstance(error, velocity.UnavailableError)):
                    raise
                shutdown.wait(timeout=outage.delay_after(error))


def _backend(alias: str) -> TaskBackend:
    try:
        backend = task_backends[alias]
    except ImproperlyConfigured as error:
        raise CommandError(str(error)) from error
    if not isinstance(backend, TaskBackend):
        raise CommandError(
            f"TASKS[{alias!r}]['BACKEND'] must be 'velocity.django.TaskBackend', got "
            f"{type(backend).__name__}"
        )
    return backend


def _checked_queues(backend: TaskBackend, names: list[str]) -> list[str] | None:
    for name in names:
        if backend.queues and name not in backend.queues:
            raise CommandError(
                f"unknown queue {name!r}. Expected one of {', '.join(sorted(backend.queues))}"
            )
    return names or None
