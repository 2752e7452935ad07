"""The figures of job queues, for the metrics, the web UI and the command line."""

from __future__ import annotations

from collections.abc import Iterable
from typing import Any

from velocity._core.errors import NotFoundError, SchemaError, UnavailableError, VelocityError

STATES = "delayed", "ready", "held", "done", "dead"


def queue_figures(queue: Any, topic: str | None = None) -> dict[str, Any]:
    """Return the number of jobs in each state, and `oldest_age`."""
    try:
        return {**queue.counts(topic), "oldest_age": queue.oldest_age(topic)}
    except (KeyError, TypeError):  # it was written to the collection directly
        raise SchemaError("a document in the queue is not a valid job") from None


def describe_queues(db: Any, names: Iterable[str]) -> list[dict[str, Any]]:
    """Return the `name` of each queue with its figures, or with the `error` that prevents them.

    Raises UnavailableError, because each further queue would wait for the same timeout.
    """
    described = []
    for name in names:
        try:
            described.append({"name": name, **queue_figures(db.queue(name, create=False))})
        except NotFoundError:  # dropped concurrently
            continue
        except UnavailableError:
            raise
        except VelocityError as error:
            described.append({"name": name, "error": str(error)})
    return described
