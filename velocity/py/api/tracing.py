"""Tracing: an OpenTelemetry span for each call."""

from __future__ import annotations

from collections.abc import Callable
from importlib import import_module
from typing import Any

from velocity._core.errors import ConfigError
from velocity.py.api.methods import Call, Target
from velocity.py.runtime.extras import missing_extra


class Tracer:
    """Runs calls within spans. Raises ConfigError if the library is not installed."""

    def __init__(self) -> None:
        try:
            library = import_module("opentelemetry.trace")
        except ImportError:
            raise ConfigError(missing_extra("tracing", "opentelemetry-api", "tracing")) from None
        self._tracer = library.get_tracer("velocity")
        self._failed = library.StatusCode.ERROR

    def trace(self, call: Call, run: Callable[[Call], Any] = Call.run) -> Any:
        """Return run(call), in a span that follows the semantic conventions for databases.

        Only the type of an exception is recorded. Messages and stack traces can contain field
        values, ids and filters.
        """
        if not call.method.traced:
            return run(call)
        name = call.method.name
        if name.startswith("__"):  # `users[id]` is a `get`
            name = call.method.metric or name
        attributes = {"db.system.name": "velocitydb", "db.operation.name": name}
        if call.method.target is Target.COLLECTION:
            attributes["db.collection.name"] = call.handle.name
            name = f"{name} {call.handle.name}"
        with self._tracer.start_as_current_span(
            name, attributes=attributes, record_exception=False, set_status_on_exception=False
        ) as span:
            try:
                return run(call)
            except Exception as error:
                kind = f"{type(error).__module__}.{type(error).__qualname__}"
                kind = kind.removeprefix("builtins.")
                span.set_attribute("error.type", kind)
                span.add_event("exception", {"exception.type": kind})
                span.set_status(self._failed)
                raise
