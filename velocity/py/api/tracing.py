"""Traces: a span of OpenTelemetry for each call, with Config(tracing=True).

Collections then have a type of their own, so that others pay nothing.
"""

from __future__ import annotations

import functools
from collections.abc import Callable, Iterator
from contextlib import contextmanager
from importlib import import_module
from typing import TYPE_CHECKING, Any

from velocity._core.errors import ConfigError
from velocity.py.embedded.collection import Collection
from velocity.py.runtime.extras import missing_extra

if TYPE_CHECKING:
    from velocity.py.api.database import VelocityDB

COLLECTION_CALLS = (
    "add", "aggregate", "clear", "compare_and_swap", "count", "create_index", "delete",
    "delete_many", "delete_where", "distinct", "evolve", "find", "find_one", "find_one_and_delete",
    "find_one_and_update", "get", "get_many", "insert", "insert_many", "pop", "put", "put_many",
    "replace", "search", "to_arrow", "update", "update_where",
)  # fmt: skip
ITEM_CALLS = {"__delitem__": "delete", "__getitem__": "get", "__setitem__": "put"}  # users["a"]
DATABASE_CALLS = ("backup", "batch", "compact", "flush", "transact")


def trace(db: VelocityDB) -> None:
    """Have the calls of a database that is being opened make spans. Raises ConfigError without the
    library."""
    try:
        library = import_module("opentelemetry.trace")
    except ImportError:
        raise ConfigError(missing_extra("tracing", "opentelemetry-api", "tracing")) from None
    spans = functools.partial(_span, library.get_tracer("velocity"), library.StatusCode.ERROR)
    plain = db._collection_type
    own = {name: _traced(getattr(plain, name), name, spans) for name in COLLECTION_CALLS}
    own |= {name: _traced(getattr(plain, name), of, spans) for name, of in ITEM_CALLS.items()}
    kind = type(db)
    methods = {name: _traced(getattr(kind, name), name, spans) for name in DATABASE_CALLS}
    methods |= {name: _named_first(getattr(kind, name)) for name in COLLECTION_CALLS}
    collections = type("Collection", (plain,), {"__slots__": (), **own})
    db.__class__ = type(kind.__name__, (kind,), {**methods, "_collection_type": collections})


@contextmanager
def _span(tracer: Any, error_status: Any, name: str, attributes: dict[str, str]) -> Iterator[None]:
    """A span that records only the type of an exception. Messages and stack traces can contain
    field values, ids and filters."""
    with tracer.start_as_current_span(
        name, attributes=attributes, record_exception=False, set_status_on_exception=False
    ) as span:
        try:
            yield
        except Exception as error:
            kind = f"{type(error).__module__}.{type(error).__qualname__}".removeprefix("builtins.")
            span.set_attribute("error.type", kind)
            span.add_event("exception", {"exception.type": kind})
            span.set_status(error_status)
            raise


def _named_first(method: Callable[..., Any]) -> Callable[..., Any]:
    """The database's method of a collection's, whose name comes first."""

    @functools.wraps(method)
    def call(db: VelocityDB, collection: str, *args: Any, **kwargs: Any) -> Any:
        return getattr(db.collection(collection), method.__name__)(*args, **kwargs)

    return call


def _traced(method: Callable[..., Any], name: str, spans: Callable[..., Any]) -> Callable[..., Any]:
    """The method within a span, named and described as OpenTelemetry wants it of databases."""
    about = {"db.system.name": "velocitydb", "db.operation.name": name}

    @functools.wraps(method)
    def call(*args: Any, **kwargs: Any) -> Any:
        of = args[0].name if args and isinstance(args[0], Collection) else None
        attributes = about if of is None else {**about, "db.collection.name": of}
        with spans(name if of is None else f"{name} {of}", attributes=attributes):
            return method(*args, **kwargs)

    return call
