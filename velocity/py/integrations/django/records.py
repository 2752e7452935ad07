"""The stored form of a task, and its conversion to a `TaskResult`.

A task is a job. Its body has the call, and a list `runs` to which each worker adds itself before it
starts. The job's result is the outcome: a return value or an error. Arguments and return values are
JSON strings, because JSON has values that a document cannot hold, such as integers above 64 bits.
"""

import json
from datetime import UTC, datetime
from traceback import format_exception
from typing import Any

from django.conf import settings
from django.tasks import base
from django.utils.json import normalize_json
from django.utils.module_loading import import_string

import velocity
from velocity.py.integrations.django.framework import set_outcome

Record = dict[str, Any]

TRACEBACK_MAX = 100_000  # characters
WORKER_LOST = "velocity.django.WorkerLostError"


def new_body(task: Any, args: Any, kwargs: Any) -> Record:
    return {
        "task": task.module_path,
        "arguments": json.dumps(normalize_json([args, kwargs])),
        "run_after": task.run_after and task.run_after.isoformat(),
        "enqueued_at": datetime.now(UTC),
        "runs": [],
    }


def with_run(job: velocity.Job, worker_id: str) -> Record:
    """Return the job's body with an attempt that starts now."""
    run = {"worker": worker_id, "attempt": job.attempts, "started_at": datetime.now(UTC)}
    return {**job.body, "runs": [*job.body["runs"], run]}


def success(value: Any) -> Record:
    return {"finished_at": datetime.now(UTC), "value": json.dumps(normalize_json(value))}


def failure(error: BaseException) -> Record:
    kind, text = type(error), "".join(format_exception(error))
    if len(text) > TRACEBACK_MAX:
        text = f"{text[: TRACEBACK_MAX // 2]}\n...\n{text[-TRACEBACK_MAX // 2 :]}"
    described = {
        "exception_class_path": f"{kind.__module__}.{kind.__qualname__}",
        "traceback": text.encode(errors="backslashreplace").decode(),  # without lone surrogates
    }
    return {"finished_at": datetime.now(UTC), "error": described}


def task_of(job: velocity.Job | velocity.JobInfo, alias: str) -> Any:
    """Import the job's task. A stored path cannot select any other kind of callable."""
    path, run_after = job.body["task"], job.body["run_after"]
    if not isinstance(task := import_string(path), base.Task):
        raise ImportError(f"{path} is not a task. Define it with the decorator @task")
    return task.using(
        priority=job.priority,
        queue_name=job.topic,
        run_after=run_after and datetime.fromisoformat(run_after),
        backend=alias,
    )


def unfinished(task: Any, alias: str, id: str, body: Record, running: bool = False) -> Any:
    """Return the `TaskResult` without an outcome. If `running`, the latest run is not lost."""
    args, kwargs = json.loads(body["arguments"])
    runs = body["runs"]
    return base.TaskResult(
        task=task,
        id=id,
        status=base.TaskResultStatus.RUNNING if running else base.TaskResultStatus.READY,
        enqueued_at=_local(body["enqueued_at"]),
        started_at=_local(runs[0]["started_at"]) if runs else None,
        last_attempted_at=_local(runs[-1]["started_at"]) if runs else None,
        finished_at=None,
        args=args,
        kwargs=kwargs,
        backend=alias,
        errors=[_lost(f"worker {run['worker']}") for run in (runs[:-1] if running else runs)],
        worker_ids=[run["worker"] for run in runs],
    )


def finish(result: Any, outcome: Record) -> None:
    """Add the outcome to a `TaskResult`."""
    finished_at, statuses = _local(outcome["finished_at"]), base.TaskResultStatus
    if "value" in outcome:
        set_outcome(result, statuses.SUCCESSFUL, finished_at, json.loads(outcome["value"]))
        return
    set_outcome(result, statuses.FAILED, finished_at)
    if "error" in outcome:
        result.errors.append(base.TaskError(**outcome["error"]))


def result_of(job: velocity.JobInfo, alias: str) -> Any:
    """Return the `TaskResult` of a job in any state."""
    runs = job.body["runs"]
    started = bool(runs) and runs[-1]["attempt"] == job.attempts  # a claim precedes its run
    running = started and job.state in ("held", "done")
    result = unfinished(task_of(job, alias), alias, job.id, job.body, running)
    if job.state == "done":
        finish(result, job.result)
    elif job.state == "dead":
        if not started:
            result.errors.append(_lost("the worker that claimed the task"))
        finish(result, {"finished_at": job.due})
    return result


def _lost(worker: str) -> Any:
    text = f"{WORKER_LOST}: {worker} stopped or lost its lease before the task finished\n"
    return base.TaskError(exception_class_path=WORKER_LOST, traceback=text)


def _local(time: datetime) -> datetime:
    """Return the time as `django.utils.timezone.now` would have."""
    return time if settings.USE_TZ else time.astimezone().replace(tzinfo=None)
