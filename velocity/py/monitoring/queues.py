"""The figures of job queues, for the metrics, the web console and the command line."""

from collections.abc import Iterable, Iterator
from contextlib import contextmanager
from typing import Any

from velocity._core.errors import NotFoundError, SchemaError, UnavailableError, VelocityError

STATES = "delayed", "ready", "held", "done", "dead"


@contextmanager
def valid_jobs() -> Iterator[None]:
    """Raise SchemaError if the block fails on a document that was written to a queue directly."""
    try:
        yield
    except VelocityError:
        raise
    except KeyError, TypeError:
        raise SchemaError("a document in the queue is not a valid job") from None


def queue_figures(queue: Any, topic: str | None = None) -> dict[str, Any]:
    """Return the number of jobs in each state, and `oldest_age`."""
    with valid_jobs():
        return {**queue.counts(topic), "oldest_age": queue.oldest_age(topic)}


def _pauses(queue: Any) -> dict[str, Any]:
    found = {"paused": queue.paused(), "paused_topics": queue.paused_topics()}
    return {name: value for name, value in found.items() if value}


def describe_queues(db: Any, names: Iterable[str]) -> list[dict[str, Any]]:
    """Return the `name` of each queue with its figures, or with the `error` that prevents them.

    `paused` and `paused_topics` are present only where they apply.

    Raises UnavailableError, because each further queue would wait for the same timeout.
    """
    described = []
    for name in names:
        try:
            queue = db.queue(name, create=False)
            described.append({"name": name, **queue_figures(queue), **_pauses(queue)})
        except NotFoundError:  # dropped concurrently
            continue
        except UnavailableError:
            raise
        except VelocityError as error:
            described.append({"name": name, "error": str(error)})
    return described
