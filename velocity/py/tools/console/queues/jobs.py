"""Jobs as the console and the command line show them. Only JSON is decoded, and never a pickle."""

import json
from collections.abc import Iterator
from contextlib import suppress
from typing import Any

from velocity._core.errors import NotFoundError
from velocity.py.api.queue import listing
from velocity.py.api.queue.arguments import checked_topic
from velocity.py.api.queue.info import JobInfo
from velocity.py.api.queue.queue import Queue
from velocity.py.monitoring.queues import valid_jobs
from velocity.py.tools.formats.json_text import dump_json

PAGE = 500  # jobs
CANCELLABLE = "delayed", "ready", "held", "dead"


def outlines(
    queue: Queue,
    state: str | None,
    topic: str | None,
    limit: int,
    after: str | None = None,
    newest_first: bool = False,
) -> Iterator[JobInfo]:
    """Like `Queue.list`, but in bounded memory, and without bodies and results."""
    within = {} if topic is None else {"topic": checked_topic(topic)}
    for left in range(limit, 0, -PAGE):
        with valid_jobs():
            jobs = listing.page(
                queue._state.store, state, within, min(left, PAGE), after, False, newest_first
            )
        yield from jobs
        if len(jobs) < PAGE:
            return
        after = jobs[-1].cursor


def existing(queue: Queue, id: str) -> JobInfo:
    with valid_jobs():
        if (job := queue.get(id)) is None:
            raise NotFoundError(f"job {id!r:.80} does not exist")
    return job


def describe_job(job: JobInfo) -> dict[str, Any]:
    """Return the attributes, with the `task` and the `arguments` of a framework's job."""
    task, arguments = _call_of(job.body)
    return {**vars(job), "task": task, "arguments": arguments, **task_failure(job.result)}


def task_failure(result: Any) -> dict[str, str]:
    """Return the `error` and `traceback` of a Django task that has failed, whose job is done."""
    match result:
        case {"error": {"exception_class_path": str(kind), "traceback": str(trace)}}:
            name = kind.removeprefix("builtins.").removeprefix("__main__.")
            _, found, message = trace.rpartition(f"\n{name}:")  # it may have several lines
            return {"error": f"{name}:{message}".strip() if found else name, "traceback": trace}
    return {}


def _call_of(body: Any) -> tuple[str | None, str | None]:
    match body:
        case {"task": str(name), "arguments": str(arguments), "runs": _}:  # Django
            return name, arguments
        case {"job": str(name), "state": _, "times": _}:  # APScheduler
            return name, None
        case [str(envelope), _]:  # Celery
            with suppress(ValueError, RecursionError):
                match json.loads(envelope):
                    case {"headers": {"task": str(name), **headers}}:
                        parts = headers.get("argsrepr"), headers.get("kwargsrepr")
                        shown = (each for each in parts if isinstance(each, str) and each != "{}")
                        return name, " ".join(shown)
    return None, None


def as_text(value: Any) -> str:
    return "" if value is None else value if isinstance(value, str) else dump_json(value)
