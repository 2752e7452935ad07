"""The endpoints that read one queue."""

import sys
from dataclasses import replace
from itertools import islice
from typing import Any

from velocity.py.api.queue import listing
from velocity.py.api.queue.arguments import checked_topic
from velocity.py.api.queue.queue import Queue
from velocity.py.config.access import Role
from velocity.py.monitoring.queues import queue_figures
from velocity.py.tools.console.http import Request, Response, json_response
from velocity.py.tools.console.queries import BYTES_MAX, DOCUMENTS_MAX
from velocity.py.tools.console.queues.actions import refusal
from velocity.py.tools.console.queues.jobs import as_text, describe_job, existing, outlines
from velocity.py.tools.console.queues.previews import previews, shortened
from velocity.py.tools.formats.json_text import dump_json

TOPICS_MAX = 20  # per response
PREVIEW_MAX, TEXT_MAX = 200, 200_000  # characters of a value in a list, and in a job's details
LINE_JSON = 1000  # characters of JSON that fill one line of a list, also with wrappers


def _queue(request: Request) -> Queue:
    name = request.parameters.get("queue", "")
    request.permissions.require(request.path, Role.READ_ONLY, name)
    return request.db.queue(name, create=False)


def _topic(request: Request) -> str | None:
    return checked_topic(topic) if (topic := request.parameters.get("topic")) else None


def summary(request: Request) -> Response:
    """Describe a queue with a page of its topics, or one topic."""
    queue, selected = _queue(request), _topic(request)
    rates = request.sampler.queues.rates(queue.name)
    is_paused, paused = queue.paused(), set(queue.paused_topics())

    def describe(topic: str | None) -> dict[str, Any]:
        figures = queue_figures(queue, topic) | rates.get(topic, {})
        return {"topic": topic, **figures, "paused": is_paused or topic in paused}

    names = []
    if selected is None:  # a topic whose workers keep up has no jobs most of the time
        after = request.parameters.get("after", "")
        stored = islice(listing.topics_after(queue._jobs, after), TOPICS_MAX + 1)
        names = sorted(name for name in {*stored, *paused, *rates} if name and name > after)
    error = refusal(request, queue.name)
    return json_response(
        {
            **describe(selected),
            "queue_paused": is_paused,
            "topics": [describe(name) for name in names[:TOPICS_MAX]],
            "next": names[TOPICS_MAX - 1] if len(names) > TOPICS_MAX else None,
            "settings": queue.settings(),
            "read_only": error and str(error),
        }
    )


def history(request: Request) -> Response:
    key = _queue(request).name, _topic(request)
    return json_response(request.sampler.queues.history(key, request.range))


def schedules(request: Request) -> Response:
    queue, topic = _queue(request), _topic(request)
    found = [each for each in queue.schedules() if topic in (None, each.topic)]
    shown = [
        {
            **vars(each),
            "body": shortened(as_text(each.body), PREVIEW_MAX),
            "previews": previews(LINE_JSON, each.body),
        }
        for each in found[:DOCUMENTS_MAX]
    ]
    return json_response({"schedules": shown, "count": len(found)})


def jobs(request: Request) -> Response:
    """List a page of jobs with previews. Bodies are read only up to a total size."""
    queue, limit = _queue(request), max(1, min(request.integer("limit", 25), DOCUMENTS_MAX))
    state, after = (request.parameters.get(name) or None for name in ("state", "after"))
    found = list(outlines(queue, state, _topic(request), limit + 1, after, newest_first=True))
    rows, size = [], 0
    for each in found[:limit]:
        stored = queue._jobs.get(each.id) if size < BYTES_MAX else None
        size += sys.getsizeof(stored)
        values = {name: stored.get(name) for name in ("body", "result")} if stored else {}
        row = describe_job(replace(each, **values))
        del row["result"], row["traceback"]
        row["previews"] = previews(LINE_JSON, row["body"], error=row["error"])
        for name in ("body", "task", "arguments", "error"):
            row[name] = shortened(as_text(row[name]), PREVIEW_MAX)
        rows.append(row)
    return json_response({"jobs": rows, "next": rows[-1]["cursor"] if found[limit:] else None})


def job(request: Request) -> Response:
    """Describe a job. Its `body` and `result` are JSON text, which may be truncated."""
    found = describe_job(existing(_queue(request), request.parameters.get("id", "")))
    found["previews"] = previews(TEXT_MAX, found["body"], found["result"], found["error"])
    for name in ("body", "result", "task", "arguments", "error", "traceback"):
        if (value := found[name]) is not None:
            text = dump_json(value) if name in ("body", "result") else as_text(value)
            found[name] = shortened(text, TEXT_MAX)
    return json_response(found)
