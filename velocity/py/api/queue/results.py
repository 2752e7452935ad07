"""The results of jobs. A job whose result cannot be stored is done without it.

Its work has happened, so a retry would repeat the effects. The job's `error` has the reason.
"""

from __future__ import annotations

from collections.abc import Mapping
from dataclasses import dataclass
from typing import TYPE_CHECKING, Any

from velocity._core.codec import Codec
from velocity._core.errors import (
    MemoryLimitError,
    QueryError,
    SchemaError,
    StorageError,
    UniqueError,
)
from velocity._core.loggers import logger
from velocity.py.api.queue.events import DONE
from velocity.py.api.queue.outages import FULL

if TYPE_CHECKING:
    from velocity.py.api.queue.job import Job

INVALID = SchemaError, QueryError, UniqueError
REJECTIONS = *INVALID, *FULL  # of a write that may succeed without its result
REASON_MAX = 300  # characters


@dataclass(frozen=True)
class Dropped:
    """Takes the place of a result that cannot be stored."""

    error: Exception

    @property
    def reason(self) -> str:
        if isinstance(self.error, MemoryLimitError):  # short, so that it fits in a full database
            return "no memory"
        if isinstance(self.error, StorageError):
            return "no disk space"
        text = f"{type(self.error).__name__}: {self.error}"
        return text.encode(errors="backslashreplace").decode()[:REASON_MAX]


def converted(job: Job, result: Any) -> Any:
    """Convert a result before its first write, because `default` may consume it."""
    if not is_droppable(job, result):
        return result
    try:
        return job._state.jobs._converted(result)
    except Exception as error:  # the program's own conversions may raise anything
        return Dropped(error)


def encodable(job: Job, result: Any) -> Any:
    """Drop an invalid result before a commit, whose message a too deep one would truncate."""
    try:
        if is_droppable(job, result):
            Codec().encode({"result": result})
    except SchemaError as error:
        return Dropped(error)
    return result


def is_droppable(job: Job, result: Any) -> bool:
    return result is not None and bool(job._keep) and type(result) is not Dropped


def result_fields(job: Job, result: Any) -> dict[str, Any]:
    if type(result) is Dropped:
        return {"error": f"result dropped: {result.reason}", "traceback": None}
    return job._result_fields(result)


def complete(job: Job, result: Any, dropping: tuple[type[Exception], ...] = REJECTIONS) -> bool:
    """Complete a job with a converted result, or without it after an error in `dropping`."""
    try:
        is_done = job._settle(DONE, result_fields(job, result) or None, job._keep, 0)
    except dropping as error:
        if not is_droppable(job, result):
            raise
        return complete(job, Dropped(error))
    if is_done:
        report(job, result)
    return is_done


def report(job: Job, result: Any) -> None:
    """Log that a job, which is done, has lost its result."""
    if type(result) is Dropped:
        message = "job %r of %r is done without its result: %s"
        logger.error(message, job.id, job._queue.name, result.error)


def fewer_results(results: Mapping[Job, Any], error: Exception) -> dict[Job, Any] | None:
    """Return the results for the next attempt at a rejected commit, or None if it has none.

    Those that are invalid by themselves are dropped first, and then all others.
    """
    jobs = [job for job, result in results.items() if is_droppable(job, result)]
    invalid = {job: Dropped(own) for job in jobs if (own := _rejection(job, results[job]))}
    return {**results, **(invalid or dict.fromkeys(jobs, Dropped(error)))} if jobs else None


def _rejection(job: Job, result: Any) -> SchemaError | None:
    jobs = job._state.jobs
    stored = jobs.get(job.id)
    fields = {"body": stored and stored.get("body"), "result": result}
    try:
        jobs._backend.validate(("put", jobs, job.id, fields, None, None))
    except SchemaError as error:
        return error
    return None
