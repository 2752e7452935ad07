"""General collection handles, their tracing, and the cache in which a database keeps them."""

from __future__ import annotations

from collections.abc import Callable, Mapping
from functools import partial
from importlib import import_module
from typing import TYPE_CHECKING, Any

from velocity._core.engine import Findings
from velocity._core.errors import (
    ConfigError,
    NotFoundError,
    collection_dropped_error,
    database_closed,
)
from velocity.py.api.backend import Backend
from velocity.py.api.collection import Collection
from velocity.py.api.methods import METHODS, Call, Method, Target, intercepted
from velocity.py.api.writes.attempts import Attempts
from velocity.py.runtime.extras import missing_extra
from velocity.py.runtime.threads import native_lock

if TYPE_CHECKING:
    from velocity.py.api.queue.state import QueueState
    from velocity.py.schema.definition import Schema


class CollectionHandle(Collection):
    """A `Collection` implemented on the primitives of any backend.

    To push a call down to the storage, subclass it and override that method.

    Args:
        backend: The backend that stores the collection.
        name: The name of the collection.
        number: A number that distinguishes the collection from earlier and later ones of the same
            name.
        level: The consistency level as a number: 0 local, 1 eventual, 2 quorum, 3 strong.
        native_types: Whether the collection has native types.
    """

    def __init__(
        self, backend: Backend, name: str, number: int, level: int = 0, native_types: bool = False
    ) -> None:
        self._backend = backend
        self._identity = name, number, level, native_types
        self._findings = Findings()

    def __reduce__(self) -> Any:
        raise TypeError(
            f"collection {self.name!r} belongs to an open database and cannot be pickled. Pass the "
            "database's path or address and the collection's name to the other process instead"
        )

    @property
    def name(self) -> str:
        return self._identity[0]

    @property
    def _number(self) -> int:
        return self._identity[1]

    @property
    def _level(self) -> int:
        return self._identity[2]

    @property
    def _is_legacy(self) -> bool:
        return not self._identity[3]

    @property
    def _stale(self) -> bool:
        try:
            return self._backend.collection(self.name)._number != self._number
        except NotFoundError:
            return True


class ProxyCollection(CollectionHandle):
    """Passes each call of another handle to a function, which runs or rejects it."""

    # Collection implements these with `get` and `delete`, which report no missing document.
    __getitem__ = intercepted(Collection.__getitem__)
    __delitem__: Any = intercepted(Collection.__delitem__)

    def __init__(self, inner: Collection, around: Callable[[Call], Any]) -> None:
        super().__init__(inner._backend, inner.name, inner._number)
        self._inner, self._around, self._findings = inner, around, inner._findings

    @property
    def _level(self) -> int:
        return self._inner._level

    @property
    def _is_legacy(self) -> bool:
        return self._inner._is_legacy

    @property
    def _rejects_native(self) -> bool:
        return self._inner._rejects_native

    @property
    def _stale(self) -> bool:
        return self._inner._stale

    def _known_schema(self) -> Schema | None:
        return self._inner._known_schema()

    def __bool__(self) -> bool:
        return bool(self._around(Call(METHODS["__len__"], self._inner, (), {}, bool)))

    def _tentative(self) -> Collection:
        inner = self._inner._tentative()
        is_wrapped = inner is not self._inner and type(self) is ProxyCollection
        return ProxyCollection(inner, self._around) if is_wrapped else self

    def _estimated_count(self) -> int:
        estimate = type(self._inner)._estimated_count
        return int(self._around(Call(METHODS["__len__"], self._inner, (), {}, estimate)))

    def _intercept(
        self,
        method: Method,
        function: Callable[..., Any],
        args: tuple[Any, ...],
        kwargs: dict[str, Any],
    ) -> Any:
        return self._around(Call(method, self._inner, args, kwargs, method.invoke))

    def migrate_types(self, types: Mapping[str, str]) -> Collection:
        return ProxyCollection(super().migrate_types(types), self._around)

    def _in_batches(self, name: str, args: tuple[Any, ...], kwargs: dict[str, Any]) -> int:
        count: int = self._intercept(METHODS[name], METHODS[name].invoke, args, kwargs)
        return count


class Tracer:
    """Runs calls in OpenTelemetry spans. Raises ConfigError if the library is not installed."""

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


class CollectionEntry:
    """Owns the resources that a database holds for one collection."""

    def __init__(self, handle: Collection) -> None:
        self.handle = handle
        self.queues: list[QueueState] = []  # new handles share the first
        self.wrappers: dict[object, Any] = {}  # the AsyncCollection of each asyncio database

    def is_for(self, handle: Collection) -> bool:
        """A forked child reaches the same collection through another backend."""
        own = self.handle
        return own is handle or (
            own._number == handle._number
            and own._migrations == handle._migrations
            and own._backend.current() is handle._backend.current()
        )

    def close(self, error: Callable[[], Exception]) -> None:
        for queue in self.queues:
            queue.close(error)


class CollectionEntries:
    """The entry of each collection name. Thread-safe."""

    def __init__(self) -> None:
        self.by_name: dict[str, CollectionEntry] = {}
        # The entries' handles that need no new lookup. The core reads this dict.
        self.handles: dict[str, Collection] = {}
        self.lock = native_lock()  # never held across a call
        self._is_closed = False

    def get(self, name: object) -> CollectionEntry | None:
        return self.by_name.get(name) if isinstance(name, str) else None

    def of(self, handle: Collection) -> CollectionEntry:
        """Return a handle's entry, or a temporary one if its collection is gone."""
        entry = self.by_name.get(handle.name)
        return entry if entry is not None and entry.is_for(handle) else CollectionEntry(handle)

    def owns(self, handle: Collection) -> bool:
        """Whether a handle, which may be a view or an earlier one, is from this database."""
        entry = self.by_name.get(handle.name)
        return entry is not None and entry.handle._backend.current() is handle._backend.current()

    def add_queue(self, entry: CollectionEntry, queue: QueueState) -> None:
        """After a concurrent `close`, the queue is closed before it can open connections."""
        entry.queues.append(queue)
        if self._is_closed:
            queue.close(database_closed)

    def refresh(self, name: str, look_up: Callable[[], Collection]) -> Collection:
        """Look up a name. Keep its entry if that is for the same collection, else close it."""
        attempts = Attempts("the lookup", cause="concurrent drops or renames of the collection")
        while attempts.begin():
            before = self.get(name)
            try:
                handle = look_up()
            except NotFoundError:
                self.discard(name, before)
                raise
            with self.lock:
                entry = self.by_name.get(name)
                if entry is not None and entry.is_for(handle):
                    if name not in self.handles or entry.handle._backend is not handle._backend:
                        self.handles[name] = entry.handle = handle
                    return entry.handle
                if entry is not before:  # another thread changed it, and either may be older
                    continue
                self.by_name[name], self.handles[name] = CollectionEntry(handle), handle
            self.discard(name, before)
            return handle

    def invalidate(self, name: object) -> None:
        """Make the next use of a name look it up."""
        if isinstance(name, str):
            with self.lock:
                self.handles.pop(name, None)

    def discard(self, name: str, entry: CollectionEntry | None) -> None:
        """Close the entry of a collection that has lost this name. A newer entry stays."""
        if entry is not None:
            with self.lock:
                if self.by_name.get(name) is entry:
                    del self.by_name[name]
                    self.handles.pop(name, None)
            entry.close(partial(collection_dropped_error, name))

    def close(self) -> None:
        with self.lock:
            self._is_closed = True
            entries = list(self.by_name.values())
            self.by_name.clear()
            self.handles.clear()
        for entry in entries:
            entry.close(database_closed)
