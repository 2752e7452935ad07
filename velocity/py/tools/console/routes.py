"""The HTTP endpoints. Those in ROUTES only read, and those in ACTIONS require a POST."""

import time
from collections.abc import Callable, Sequence
from contextlib import suppress
from dataclasses import asdict
from functools import partial
from typing import Any

from velocity import __version__
from velocity._core.errors import (
    ConfigError,
    DatabaseClosedError,
    MemoryLimitError,
    NotFoundError,
    PermissionDeniedError,
    QueryError,
    QueryTimeoutError,
    SchemaError,
    UnavailableError,
    VelocityError,
)
from velocity._core.loggers import logger
from velocity._core.waiting import steady_clock
from velocity.py.api.collection import Collection
from velocity.py.config.access import Role
from velocity.py.monitoring.queues import describe_queues
from velocity.py.server.guard import hiding_names, visible_collections, visible_health
from velocity.py.tools.console import queries
from velocity.py.tools.console.descriptions import describe_collection
from velocity.py.tools.console.http import Request, Response, error_response, json_response
from velocity.py.tools.console.queues import actions, views
from velocity.py.tools.console.subject import Access, Subject
from velocity.py.tools.formats.errors import InputError


def _info(request: Request) -> Response:
    """Describe the database as of the last sample, so that this also responds in an outage."""
    access, description, started, error = request.sampler.status
    info = {
        **vars(description),
        "uptime": None if started is None else steady_clock() - started,
        "access": access.value,
        "error": error,
        "console_version": __version__,
    }
    del info["instance"]
    if not request.permissions.allows(Role.READ_ONLY):
        info |= {"location": None, "error": error and "the database is unavailable"}
    return json_response(info)


def _history(request: Request) -> Response:
    history = request.sampler.history.read(request.range, steady_clock(), time.time())
    return json_response({**history, "interrupted": request.sampler.status.error is not None})


def _health(request: Request) -> Response:
    try:
        health = request.subject.health()
    except UnavailableError, DatabaseClosedError:
        if (successor := request.sampler.source.successor(request.subject)) is None:
            raise
        health = successor.health()
    health = visible_health(request.permissions, health)
    return json_response(asdict(health), 200 if health.ok else 503)


def _cluster(request: Request) -> Response:
    """List the nodes with their lag in seconds, where it is known. Empty without a cluster."""
    db = request.db
    if db.config.cluster is None:
        return json_response([])
    lags = db.cluster.lags()
    members = db.cluster.members()
    return json_response([{**vars(each), "lag": lags.get(each.node_id)} for each in members])


def _metrics(request: Request) -> Response:
    if not request.subject.has_activity:
        raise ConfigError("metrics require a connection to the process that runs the database")
    if request.subject.access is Access.CLIENT:
        request.subject.describe()  # raises in an outage, in which the collector is only empty
    collector = request.db.metrics()
    from prometheus_client import CONTENT_TYPE_LATEST

    return Response(200, CONTENT_TYPE_LATEST, exposition([collector]))


def exposition(collectors: Sequence[Any]) -> bytes:
    """Return metrics in the text format of Prometheus."""
    from prometheus_client import CollectorRegistry, generate_latest

    registry = CollectorRegistry()
    for collector in collectors:
        registry.register(collector)
    return generate_latest(registry)


def _collections(request: Request) -> Response:
    described = []
    for name in visible_collections(request.permissions, request.db.list_collections()):
        with suppress(NotFoundError):  # dropped concurrently
            described.append(_collection(request.subject, request.db.collection(name)))
    return json_response(described)


def _collection(subject: Subject, collection: Collection) -> dict[str, Any]:
    unknown = {Access.FILES: ["memory"], Access.STORAGE: ["memory", "entries"]}
    hidden = dict.fromkeys(unknown.get(subject.access, ()))
    indexes = [vars(index) | hidden for index in collection.indexes]
    return describe_collection(collection) | {"indexes": indexes}


def _queues(request: Request) -> Response:
    names = visible_collections(request.permissions, request.db.list_queues())
    return json_response(describe_queues(request.db, names))


_OF_QUEUE = {
    "/queue": views.summary,
    "/queue/history": views.history,
    "/queue/jobs": views.jobs,
    "/queue/job": views.job,
    "/queue/schedules": views.schedules,
}
ROUTES: dict[str, Callable[[Request], Response]] = {
    "/health": _health,
    "/info": _info,
    "/stats": lambda request: json_response(request.subject.figures()),
    "/metrics": _metrics,
    "/calls": lambda request: json_response(request.subject.calls()),
    "/slow-queries": lambda request: json_response(request.subject.slow_queries()),
    "/history": _history,
    "/cluster": _cluster,
    "/collections": _collections,
    "/queues": _queues,
    "/documents": queries.documents,
    "/count": queries.count,
    **_OF_QUEUE,
}
ACTIONS: dict[str, Callable[[Request], Response]] = {
    "/queue/retry": actions.retry,
    "/queue/cancel": actions.cancel,
    "/queue/pause": partial(actions.set_paused, True),
    "/queue/resume": partial(actions.set_paused, False),
}
# These can take long.
QUERIES = {"/collections", "/queues", "/documents", "/count", *_OF_QUEUE, *ACTIONS}
# These serve roles that are limited to collections. The others require one on the entire database.
_FOR_ANY_ROLE = {"/health", "/info", "/cluster", *QUERIES}
_STATUSES: dict[type[Exception], int] = {
    **dict.fromkeys((InputError, QueryError, SchemaError), 400),
    PermissionDeniedError: 403,
    NotFoundError: 404,
    MemoryLimitError: 422,
    ConfigError: 501,
    QueryTimeoutError: 504,
}


def respond(request: Request) -> Response:
    """Handle a request for a path in ROUTES or ACTIONS, and convert errors to error responses."""
    try:
        if request.path not in _FOR_ANY_ROLE:
            request.permissions.require(request.path, Role.READ_ONLY)
        with hiding_names(request.permissions):
            return (ROUTES | ACTIONS)[request.path](request)
    except (VelocityError, InputError) as error:
        statuses = (status for kind, status in _STATUSES.items() if isinstance(error, kind))
        message = str(error) if request.path in ACTIONS else request.subject.message_of(error)
        return error_response(next(statuses, 503), message)
    except Exception:  # a dropped connection would look like an outage
        logger.exception("web console: a request for %s failed", request.path)
        return error_response(500, "internal error. The server's log output has the details")
