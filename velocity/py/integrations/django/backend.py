"""TaskBackend: Django's tasks on a job queue."""

import os
from collections.abc import Iterable, Mapping, Sequence
from typing import Any

from django.conf import settings
from django.core.exceptions import ImproperlyConfigured
from django.tasks import exceptions, signals
from django.tasks.backends.base import BaseTaskBackend

import velocity
from velocity.py.api.queue.outages import with_resends
from velocity.py.integrations.databases import database
from velocity.py.integrations.django import records
from velocity.py.integrations.django.attempt import Attempt, new_worker_id
from velocity.py.integrations.django.storage import check_options, checked_url

DEFAULTS = {"url": None, "collection": None, "lease": 30, "max_attempts": 5, "keep": 86_400}


class TaskBackend(BaseTaskBackend):  # type: ignore[misc]
    """A backend for the setting `TASKS`. The command `velocity_worker` runs its tasks.

    Its `OPTIONS` are `url`, which is required, `collection`, and the arguments `lease`,
    `max_attempts` and `keep` of `VelocityDB.queue`. The database is opened on first use.

    Raises:
        ImproperlyConfigured: `url` is missing, an option is unknown, or the backport
            `django_tasks` is an installed app.
    """

    supports_async_task = supports_defer = supports_get_result = supports_priority = True

    def __init__(self, alias: str, params: Mapping[str, Any]) -> None:
        super().__init__(alias, params)
        if "django_tasks" in settings.INSTALLED_APPS:  # the receivers of its signals would not run
            raise ImproperlyConfigured(
                "the backport django_tasks is not supported. Import from django.tasks, and remove "
                "django_tasks from INSTALLED_APPS"
            )
        setting = f"TASKS[{alias!r}]['OPTIONS']"
        check_options(setting, self.options, list(DEFAULTS))
        self._queue_options = options = DEFAULTS | dict(self.options)
        self._url = checked_url(f"{setting}['url']", options.pop("url"))
        self._collection = options.pop("collection") or f"django_tasks_{alias}"
        self._opened: tuple[velocity.VelocityDB, velocity.Queue] | None = None

    @property
    def queue(self) -> velocity.Queue:
        """The job queue. A job's id is that of the `TaskResult`, and its topic the queue name."""
        if self._opened is None or self._opened[0].closed:
            db = database(self._url)
            self._opened = db, with_resends(db.queue, self._collection, **self._queue_options)
        return self._opened[1]

    def enqueue(self, task: Any, args: Sequence[Any], kwargs: Mapping[str, Any]) -> Any:
        """Store a task, and return its `TaskResult`.

        Args:
            task: The `Task`.
            args: Its positional arguments, which must be serializable as JSON.
            kwargs: Its keyword arguments, likewise.
        """
        self.validate_task(task)
        id, body = os.urandom(16).hex(), records.new_body(task, args, kwargs)
        at = task.run_after and task.run_after.timestamp()
        priority = int(task.priority)
        with_resends(self.queue.put, body, topic=task.queue_name, priority=priority, at=at, id=id)
        result = records.unfinished(task, self.alias, id, body)
        signals.task_enqueued.send(type(self), task_result=result)
        return result

    def get_result(self, result_id: str) -> Any:
        """Return the current `TaskResult` of a task.

        Args:
            result_id: The id of the result that `enqueue` returned.

        Raises:
            TaskResultDoesNotExist: The id is unknown, or the result has expired.
            ImportError: This process cannot import the task.
        """
        queue = self.queue
        try:
            job = queue.get(str(result_id))
        except velocity.SchemaError:  # not a valid id, as from an edited URL
            job = None
        if job is None:
            raise exceptions.TaskResultDoesNotExist(result_id)
        return records.result_of(job, self.alias)

    def work_one(
        self,
        wait: float | None = 0,
        *,
        queues: Iterable[str] | None = None,
        worker_id: str | None = None,
    ) -> bool:
        """Run the next task in this thread. Return False if none was ready.

        Args:
            wait: Seconds to wait for a task. None waits indefinitely.
            queues: The names of the queues to take it from. None means all.
            worker_id: The id to record in `TaskResult.worker_ids`. None generates one.
        """
        if (job := self.queue.claim(queues, wait=wait)) is None:
            return False
        Attempt(self, job, worker_id or new_worker_id()).run()
        return True
