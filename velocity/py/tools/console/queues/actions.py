"""The endpoints that change a queue. The body of each request is a JSON object."""

import time
from collections.abc import Callable
from functools import partial
from typing import Any

from velocity._core.errors import PermissionDeniedError
from velocity._core.loggers import logger
from velocity.py.api.queue.arguments import checked_topic
from velocity.py.api.queue.queue import Queue
from velocity.py.config.access import Role
from velocity.py.tools.console.http import Request, Response, json_response
from velocity.py.tools.console.queries import DOCUMENTS_MAX, SECONDS_MAX
from velocity.py.tools.console.queues.jobs import CANCELLABLE, outlines
from velocity.py.tools.console.subject import Access
from velocity.py.tools.formats.errors import InputError
from velocity.py.tools.formats.json_text import load_fields

JOBS_MAX = 1000  # per request
_SELECTION: dict[str, type] = {"ids": list, "state": str, "topic": str, "limit": int, "after": str}
_KINDS = {list: f"a list of 1 to {DOCUMENTS_MAX} strings", str: "a string", int: "at least 1"}


def refusal(request: Request, name: str) -> PermissionDeniedError | None:
    """Return why this visitor cannot change a queue, as far as the console can determine."""
    if not request.may_write:
        return PermissionDeniedError(
            "the console is read-only. To retry, cancel, pause and resume, start it with "
            "--http-write"
        )
    if request.subject.access is Access.FILES:
        return PermissionDeniedError(
            "the console is reading the files, so it cannot change them. Open the database with "
            "share=True, or serve it"
        )
    try:
        request.permissions.require("changing a queue", Role.READ_WRITE, name)
    except PermissionDeniedError as error:
        return error
    return None


def _arguments(request: Request, **kinds: type) -> tuple[Queue, dict[str, Any]]:
    """Unknown and null fields are rejected, because to ignore one would widen the action."""
    try:
        given = load_fields(request.body.decode(), "the request")
    except UnicodeDecodeError:
        raise InputError("the request must be UTF-8") from None
    kinds = {"queue": str, **kinds}
    for name, value in {"queue": None, **given}.items():
        if name not in kinds:
            raise InputError(f"a field must be one of {', '.join(kinds)}, got {name!r:.80}")
        if type(value) is not kinds[name] or not _is_in_range(value):
            raise InputError(f"{name} must be {_KINDS[kinds[name]]}, got {value!r:.80}")
    if error := refusal(request, given["queue"]):
        raise error
    logger.info("web console: %s %.1000r", request.path, given)
    return request.db.queue(given["queue"], create=False), given


def _is_in_range(value: Any) -> bool:
    if isinstance(value, list):
        return 0 < len(value) <= DOCUMENTS_MAX and all(isinstance(each, str) for each in value)
    return isinstance(value, str) or value > 0


def retry(request: Request) -> Response:
    queue, given = _arguments(request, **_SELECTION)
    return _change_jobs(queue, given, ("dead",), queue.revive)


def cancel(request: Request) -> Response:
    queue, given = _arguments(request, **_SELECTION)
    change = partial(queue.cancel, running=given.get("state") == "held")
    return _change_jobs(queue, given, CANCELLABLE, change)


def _change_jobs(
    queue: Queue, given: dict[str, Any], states: tuple[str, ...], change: Callable[[str], bool]
) -> Response:
    """Change the jobs with `ids`, or the first `limit` of a state. `next` continues the latter."""
    if (state := given.get("state")) not in states:
        raise InputError(f"state must be {' or '.join(map(repr, states))}, got {state!r:.80}")
    named = given.keys() - {"queue", "state"}
    if named != {"ids"} and named - {"topic", "after"} != {"limit"}:
        raise InputError("pass either ids, or limit with an optional topic and after")
    outcomes, cursor = [], None
    if "ids" in given:
        # An invalid id raises here, before any change.
        is_listed = {id: (job := queue.get(id)) and job.state == state for id in given["ids"]}
        outcomes = [bool(is_listed[id]) and change(id) for id in is_listed]
    else:
        limit, end = min(given["limit"], JOBS_MAX), time.monotonic() + SECONDS_MAX
        found = list(outlines(queue, state, given.get("topic"), limit + 1, given.get("after")))
        for job in found[:limit]:
            outcomes.append(change(job.id))
            cursor = None if job is found[-1] else job.cursor
            if time.monotonic() > end:
                break
    changed = sum(outcomes)
    return json_response({"changed": changed, "skipped": len(outcomes) - changed, "next": cursor})


def set_paused(paused: bool, request: Request) -> Response:
    """Pause or resume `topics`, or without them the queue."""
    queue, given = _arguments(request, topics=list)
    topics: list[str | None] = [checked_topic(each) for each in given.get("topics", ())]
    for topic in topics or [None]:
        (queue.pause if paused else queue.resume)(topic)
    return json_response({"paused": paused})
