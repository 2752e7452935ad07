"""The HTTP endpoints. All of them are read-only."""

from __future__ import annotations

import json
from collections.abc import Callable, Mapping, Sequence
from dataclasses import asdict
from typing import Any, NamedTuple

from velocity._core.errors import (
    ConfigError,
    NotFoundError,
    PermissionDeniedError,
    QueryError,
    SchemaError,
)
from velocity.py.api.database import VelocityDB
from velocity.py.cli.common.errors import InputError
from velocity.py.cli.common.json_text import dump_json, load_fields
from velocity.py.cli.data.collections import describe_collection
from velocity.py.cli.data.documents import with_metadata
from velocity.py.config.access import Role
from velocity.py.monitoring.queues import describe_queues
from velocity.py.runtime.aliases import with_aliases
from velocity.py.server.guard import hiding_names, visible_collections, visible_health
from velocity.py.server.permissions import Permissions

DOCUMENTS_MAX = 200  # per response
BYTES_MAX = 4 << 20  # per response; the first document is sent whatever its size
JSON = "application/json; charset=utf-8"


class Response(NamedTuple):
    """An HTTP response."""

    status: int
    content_type: str
    body: bytes


Parameters = Mapping[str, str]


def _json(value: Any, status: int = 200) -> Response:
    return Response(status, JSON, (dump_json(value) + "\n").encode())


def _health(db: VelocityDB, parameters: Parameters, permissions: Permissions) -> Response:
    health = visible_health(permissions, db.health())
    return _json(asdict(health), 200 if health.ok else 503)


def _stats(db: VelocityDB, parameters: Parameters, permissions: Permissions) -> Response:
    counters = asdict(db.stats())
    counters.update(counters.pop("extra"))
    return _json(counters)


def _calls(db: VelocityDB, parameters: Parameters, permissions: Permissions) -> Response:
    return _json(db.calls())


def _slow_queries(db: VelocityDB, parameters: Parameters, permissions: Permissions) -> Response:
    return _json(db.slow_queries())


def _cluster(db: VelocityDB, parameters: Parameters, permissions: Permissions) -> Response:
    """List the nodes with their lag in seconds, where it is known. Empty without a cluster."""
    if db.config.cluster is None:
        return _json([])
    lags = db.cluster.lags()
    members = db.cluster.members()
    return _json([{**with_aliases(vars(each)), "lag": lags.get(each.node_id)} for each in members])


def _metrics(db: VelocityDB, parameters: Parameters, permissions: Permissions) -> Response:
    collector = db.metrics()
    from prometheus_client import CONTENT_TYPE_LATEST

    return Response(200, CONTENT_TYPE_LATEST, exposition([collector]))


def exposition(collectors: Sequence[Any]) -> bytes:
    """Return metrics in the text format of Prometheus."""
    from prometheus_client import CollectorRegistry, generate_latest

    registry = CollectorRegistry()
    for collector in collectors:
        registry.register(collector)
    return generate_latest(registry)


def _collections(db: VelocityDB, parameters: Parameters, permissions: Permissions) -> Response:
    names = visible_collections(permissions, db.list_collections())
    return _json([describe_collection(db.collection(name)) for name in names])


def _queues(db: VelocityDB, parameters: Parameters, permissions: Permissions) -> Response:
    return _json(describe_queues(db, visible_collections(permissions, db.list_queues())))


def _integer(parameters: Parameters, name: str, default: int) -> int:
    text = parameters.get(name, "") or str(default)
    if not (text.isascii() and text.isdigit() and len(text) < 10):
        raise InputError(f"{name} must be an integer from 0 to 999999999, got {text!r:.80}")
    return int(text)


def _documents(db: VelocityDB, parameters: Parameters, permissions: Permissions) -> Response:
    """List the documents that match a filter, with the query plan."""
    name = parameters.get("collection", "")
    permissions.require("/documents", Role.READ_ONLY, name)
    collection = db.collection(name)
    filter = load_fields(parameters.get("filter", "") or "{}")
    sort = [each.strip() for each in parameters.get("sort", "").split(",") if each.strip()]
    sort = sort or ([] if filter else ["_id"])
    limit = min(_integer(parameters, "limit", 50), DOCUMENTS_MAX)
    found = collection.find(filter, sort, limit, _integer(parameters, "offset", 0))
    texts: list[str] = []
    size = 0
    for document in found:
        texts.append(dump_json(with_metadata(document)))
        size += len(texts[-1])
        if size > BYTES_MAX:
            break
    metadata = {
        "more": found.has_more or len(texts) < len(found.documents),
        "plan": collection.explain(filter, sort, limit),
    }
    body = f'{{"documents": [{", ".join(texts)}], {dump_json(metadata)[1:]}\n'
    return Response(200, JSON, body.encode())


ROUTES: dict[str, Callable[[VelocityDB, Parameters, Permissions], Response]] = {
    "/health": _health,
    "/stats": _stats,
    "/metrics": _metrics,
    "/calls": _calls,
    "/slow-queries": _slow_queries,
    "/cluster": _cluster,
    "/collections": _collections,
    "/queues": _queues,
    "/documents": _documents,
}
# These serve roles that are limited to collections. The others require one on the entire database.
_FOR_ANY_ROLE = {"/health", "/cluster", "/collections", "/queues", "/documents"}


def respond(
    db: VelocityDB, path: str, parameters: Parameters, permissions: Permissions
) -> Response:
    """Handle a request for a path in ROUTES, and convert errors to error responses."""
    try:
        if path not in _FOR_ANY_ROLE:
            permissions.require(path, Role.READ_ONLY)
        with hiding_names(permissions):
            return ROUTES[path](db, parameters, permissions)
    except PermissionDeniedError as error:
        return error_response(403, str(error))
    except NotFoundError as error:
        return error_response(404, str(error))
    except (InputError, QueryError, SchemaError) as error:
        return error_response(400, str(error))
    except ConfigError as error:
        return error_response(501, str(error))


def error_response(status: int, message: str) -> Response:
    return Response(status, JSON, (json.dumps({"error": message}) + "\n").encode())
