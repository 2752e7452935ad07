"""What is answered to each path. All of it only reads."""

from __future__ import annotations

import json
from collections.abc import Callable, Mapping
from dataclasses import asdict
from typing import Any, NamedTuple

from velocity._core.errors import ConfigError, NotFoundError, QueryError, SchemaError
from velocity.py.api.database import VelocityDB
from velocity.py.cli.common.errors import InputError
from velocity.py.cli.common.json_text import dump_json, load_fields
from velocity.py.cli.data.collections import described as described_collection
from velocity.py.cli.data.documents import described

DOCUMENTS_MAX = 200  # in one answer
BYTES_MAX = 4 << 20  # of one answer; the first document is there however large it is
JSON = "application/json; charset=utf-8"


class Answer(NamedTuple):
    """An answer of HTTP."""

    status: int
    kind: str
    body: bytes


Asked = Mapping[str, str]


def _json(value: Any, status: int = 200) -> Answer:
    return Answer(status, JSON, (dump_json(value) + "\n").encode())


def _health(db: VelocityDB, asked: Asked) -> Answer:
    health = db.health()
    return _json(asdict(health), 200 if health.ok else 503)


def _stats(db: VelocityDB, asked: Asked) -> Answer:
    counters = asdict(db.stats())
    counters.update(counters.pop("extra"))
    return _json(counters)


def _calls(db: VelocityDB, asked: Asked) -> Answer:
    return _json(db.calls())


def _slow_queries(db: VelocityDB, asked: Asked) -> Answer:
    return _json(db.slow_queries())


def _cluster(db: VelocityDB, asked: Asked) -> Answer:
    """The nodes, with the seconds that each lacks, where this is known; none: this is no node."""
    if db.config.cluster is None:
        return _json([])
    lags = db.cluster.lags()
    return _json([{**vars(each), "lag": lags.get(each.node_id)} for each in db.cluster.members()])


def _metrics(db: VelocityDB, asked: Asked) -> Answer:
    collector = db.metrics()
    from prometheus_client import CONTENT_TYPE_LATEST, CollectorRegistry, generate_latest

    registry = CollectorRegistry()
    registry.register(collector)
    return Answer(200, CONTENT_TYPE_LATEST, generate_latest(registry))


def _collections(db: VelocityDB, asked: Asked) -> Answer:
    return _json([described_collection(db.collection(name)) for name in db.list_collections()])


def _count(asked: Asked, name: str, usual: int) -> int:
    text = asked.get(name, "") or str(usual)
    if not (text.isascii() and text.isdigit() and len(text) < 10):
        raise InputError(f"{name}: {text!r} is no number")
    return int(text)


def _documents(db: VelocityDB, asked: Asked) -> Answer:
    """Documents that a filter describes, and the plan by which they were found."""
    collection = db.collection(asked.get("collection", ""))
    filter = load_fields(asked.get("filter", "") or "{}")
    sort = [name.strip() for name in asked.get("sort", "").split(",") if name.strip()]
    sort = sort or ([] if filter else ["_id"])
    limit = min(_count(asked, "limit", 50), DOCUMENTS_MAX)
    found = collection.find(filter, sort, limit, _count(asked, "offset", 0))
    texts: list[str] = []
    size = 0
    for document in found:
        texts.append(dump_json(described(document)))
        size += len(texts[-1])
        if size > BYTES_MAX:
            break
    about = {
        "more": found.has_more or len(texts) < len(found.documents),
        "plan": collection.explain(filter, sort, limit),
    }
    body = f'{{"documents": [{", ".join(texts)}], {dump_json(about)[1:]}\n'
    return Answer(200, JSON, body.encode())


ANSWERS: dict[str, Callable[[VelocityDB, Asked], Answer]] = {
    "/health": _health,
    "/stats": _stats,
    "/metrics": _metrics,
    "/calls": _calls,
    "/slow-queries": _slow_queries,
    "/cluster": _cluster,
    "/collections": _collections,
    "/documents": _documents,
}


def answer(db: VelocityDB, path: str, asked: Asked) -> Answer:
    """The answer to a path of ANSWERS; what cannot be answered says why."""
    try:
        return ANSWERS[path](db, asked)
    except NotFoundError as error:
        return refusal(404, str(error))
    except (InputError, QueryError, SchemaError) as error:
        return refusal(400, str(error))
    except ConfigError as error:
        return refusal(501, str(error))


def refusal(status: int, why: str) -> Answer:
    return Answer(status, JSON, (json.dumps({"error": why}) + "\n").encode())
