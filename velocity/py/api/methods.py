"""The method table: every call of a database or a collection, and how it may be treated.

The server, the client's retries, the replicated log, tracing and read-only checks all use this
table. A method is reachable over the network only if it has a wire name here. Wire names and
keyword arguments are stored in the Raft log and sent by released clients, so they never change.
"""

from __future__ import annotations

from collections.abc import Callable, Iterable, Mapping
from dataclasses import dataclass
from datetime import timedelta
from enum import Enum
from functools import wraps
from typing import Any, NamedTuple, ParamSpec, TypeVar

from velocity._core.engine import check_write
from velocity._core.limits import Limits
from velocity._core.usage import forwarder
from velocity.py.api.usage import checks_arguments

P = ParamSpec("P")
T = TypeVar("T")

Timeout = float | timedelta | None


class Target(Enum):
    """The object that a method is called on: `DATABASE` or `COLLECTION`."""

    DATABASE = "database"
    COLLECTION = "collection"


class Access(Enum):
    """The effect of a method on the data.

    Attributes:
        READ: It changes nothing, so it may be retried.
        WRITE: It changes data, so a read-only database rejects it.
        ADMIN: It changes no documents, but is not retried.
    """

    READ = "read"
    WRITE = "write"
    ADMIN = "admin"


@dataclass(frozen=True)
class Method:
    """The description of one database or collection method, as listed in `METHODS`.

    Attributes:
        target: The object that the method is called on.
        name: The name of the method.
        wire: Its name in the wire protocol and the Raft log, or None if the call is never sent.
        access: Its effect on the data.
        push_down: Whether a remote backend sends the entire call. Otherwise the method runs
            locally, on the backend's primitives.
        atomic: Whether it reads and writes atomically, which an eventual collection cannot do.
        changes_catalog: Whether it changes the set of collections, a schema or the indexes.
        traced: Whether it emits a span when tracing is enabled.
        is_property: Whether it is a property.
        internal: Whether it exists only in the protocol, and not as an attribute of the handles.
        bounded: Whether it accepts `timeout`, and stops if its caller is gone.
    """

    target: Target
    name: str
    wire: str | None
    access: Access
    push_down: bool = False
    atomic: bool = False
    changes_catalog: bool = False
    traced: bool = False
    is_property: bool = False
    internal: bool = False
    bounded: bool = False

    @property
    def writes_documents(self) -> bool:
        """Whether it is a method of a collection that changes documents."""
        is_write = self.access is Access.WRITE and not self.changes_catalog
        return is_write and self.target is Target.COLLECTION

    def invoke(self, handle: object, /, *args: Any, **kwargs: Any) -> Any:
        """Call this method on a handle, or read this property, and return the result.

        Args:
            handle: The database or the collection.
            *args: The positional arguments of the call.
            **kwargs: The keyword arguments of the call.
        """
        attribute = getattr(handle, self.name)
        return attribute if self.is_property else attribute(*args, **kwargs)

    def only_reads(self, arguments: Iterable[Any]) -> bool:
        """Return True if a call with these arguments changes nothing.

        A call of `aggregate` qualifies only if its pipeline is a list or tuple of mappings without
        `$out` and `$merge`.

        Args:
            arguments: The values of the call's arguments.
        """
        if self.name != "aggregate":
            return self.access is Access.READ
        pipelines = [each for each in arguments if isinstance(each, (list, tuple))]
        return bool(pipelines) and all(
            isinstance(stage, Mapping) and "$out" not in stage and "$merge" not in stage
            for pipeline in pipelines
            for stage in pipeline
        )


_DB, _COLLECTION = Target.DATABASE, Target.COLLECTION
_READ, _WRITE, _ADMIN = Access.READ, Access.WRITE, Access.ADMIN
_ONE_CALL = {"push_down": True, "traced": True}
_ATOMIC = {**_ONE_CALL, "atomic": True}
_DDL = {"changes_catalog": True, "traced": True}

_TABLE = (
    # Documents by id
    Method(_COLLECTION, "get", "get", _READ, **_ONE_CALL),
    Method(_COLLECTION, "get_many", "get_many", _READ, **_ONE_CALL),
    Method(_COLLECTION, "add", "add", _WRITE, traced=True),
    Method(_COLLECTION, "add_many", None, _WRITE, traced=True, bounded=True),
    Method(_COLLECTION, "insert", "insert", _WRITE, **_ONE_CALL),
    Method(_COLLECTION, "insert_many", "insert_many", _WRITE, bounded=True, **_ONE_CALL),
    Method(_COLLECTION, "put", "put", _WRITE, **_ONE_CALL),
    Method(_COLLECTION, "put_many", "put_many", _WRITE, bounded=True, **_ONE_CALL),
    Method(_COLLECTION, "replace", "replace", _WRITE, **_ONE_CALL),
    Method(_COLLECTION, "update", "update", _WRITE, **_ONE_CALL),
    Method(_COLLECTION, "delete", "delete", _WRITE, **_ONE_CALL),
    Method(_COLLECTION, "delete_many", "delete_many", _WRITE, bounded=True, **_ONE_CALL),
    Method(_COLLECTION, "compare_and_swap", "compare_and_swap", _WRITE, **_ATOMIC),
    # The mapping protocol
    Method(_COLLECTION, "__contains__", "__contains__", _READ),
    Method(_COLLECTION, "__getitem__", "__getitem__", _READ, traced=True),
    Method(_COLLECTION, "__setitem__", "__setitem__", _WRITE),
    Method(_COLLECTION, "__delitem__", "__delitem__", _WRITE, traced=True),
    Method(_COLLECTION, "__len__", "__len__", _READ, push_down=True),
    Method(_COLLECTION, "__iter__", None, _READ),
    Method(_COLLECTION, "keys", None, _READ),
    Method(_COLLECTION, "values", None, _READ),
    Method(_COLLECTION, "items", None, _READ),
    Method(_COLLECTION, "pop", "pop", _WRITE, **_ATOMIC),
    Method(_COLLECTION, "popitem", "popitem", _WRITE, **_ATOMIC),
    Method(_COLLECTION, "setdefault", "setdefault", _WRITE, **_ONE_CALL),
    Method(_COLLECTION, "clear", "clear", _WRITE, bounded=True, **_ONE_CALL),
    # Queries
    Method(_COLLECTION, "scan", "_begin_scan", _READ),
    Method(_COLLECTION, "scan_bounds", "_bounds", _READ, internal=True),
    Method(_COLLECTION, "scan_page", "_page", _READ, internal=True),
    Method(_COLLECTION, "find", "find", _READ, bounded=True, **_ONE_CALL),
    Method(_COLLECTION, "find_one", "find_one", _READ, bounded=True, **_ONE_CALL),
    Method(_COLLECTION, "count", "count", _READ, bounded=True, **_ONE_CALL),
    Method(_COLLECTION, "distinct", "distinct", _READ, bounded=True, **_ONE_CALL),
    # See only_reads.
    Method(_COLLECTION, "aggregate", "aggregate", _READ, bounded=True, **_ONE_CALL),
    Method(_COLLECTION, "cursor", None, _READ, traced=True),
    Method(_COLLECTION, "aggregate_cursor", None, _READ, traced=True),
    Method(_COLLECTION, "open_cursor", "_open_cursor", _READ, internal=True, bounded=True),
    Method(_COLLECTION, "read_cursor", "_read_cursor", _READ, internal=True, bounded=True),
    Method(_COLLECTION, "explain", "explain", _READ, bounded=True, **_ONE_CALL),
    Method(_COLLECTION, "search", "search", _READ, bounded=True, **_ONE_CALL),
    Method(_COLLECTION, "watch", "_changes", _READ),
    # Writes by filter
    Method(
        _COLLECTION, "find_one_and_update", "find_one_and_update", _WRITE, bounded=True, **_ATOMIC
    ),
    Method(
        _COLLECTION, "find_one_and_delete", "find_one_and_delete", _WRITE, bounded=True, **_ATOMIC
    ),
    Method(_COLLECTION, "update_where", "update_where", _WRITE, bounded=True, **_ONE_CALL),
    Method(_COLLECTION, "delete_where", "delete_where", _WRITE, bounded=True, **_ONE_CALL),
    # Columns
    Method(_COLLECTION, "column", None, _READ, traced=True, bounded=True),
    Method(_COLLECTION, "to_arrow", None, _READ, traced=True, bounded=True),
    Method(_COLLECTION, "to_pandas", None, _READ, traced=True, bounded=True),
    Method(_COLLECTION, "put_arrow", "put_arrow", _WRITE, traced=True, bounded=True),
    # A collection's definition
    Method(_COLLECTION, "name", None, _READ, is_property=True),
    Method(_COLLECTION, "level", "level", _READ, is_property=True),
    Method(_COLLECTION, "consistency", "consistency", _READ, is_property=True),
    Method(_COLLECTION, "change_count", "change_count", _READ, is_property=True),
    Method(_COLLECTION, "schema", "schema", _READ, is_property=True),
    Method(_COLLECTION, "indexes", "indexes", _READ, is_property=True),
    Method(_COLLECTION, "evolve", "evolve", _WRITE, **_DDL),
    Method(_COLLECTION, "create_index", "create_index", _WRITE, **_DDL),
    Method(_COLLECTION, "drop_index", "drop_index", _WRITE, **_DDL),
    # Job queues, as in JobStore
    Method(_COLLECTION, "queue_put", "_queue_put", _WRITE, internal=True),
    Method(_COLLECTION, "queue_claim", "_queue_claim", _WRITE, internal=True),
    Method(_COLLECTION, "queue_change", "_queue_change", _WRITE, internal=True),
    Method(_COLLECTION, "queue_renew", "_queue_renew", _WRITE, internal=True),
    Method(_COLLECTION, "queue_wait", "_queue_wait", _READ, internal=True, bounded=True),
    Method(_COLLECTION, "queue_time", "_queue_time", _READ, internal=True),
    Method(_DB, "queue", None, _WRITE),
    Method(_DB, "lock", None, _WRITE),
    Method(_DB, "list_queues", None, _READ),
    # The catalog
    Method(_DB, "collection", "_collection", _READ),
    Method(_DB, "list_collections", "list_collections", _READ),
    Method(_DB, "create_collection", "_create_collection", _WRITE, changes_catalog=True),
    Method(_DB, "rename_collection", "rename_collection", _WRITE, changes_catalog=True),
    Method(_DB, "drop_collection", "drop_collection", _WRITE, changes_catalog=True),
    # Batches and transactions
    Method(_DB, "batch", "batch", _WRITE, bounded=True, **_ONE_CALL),
    Method(_DB, "transact", "transact", _WRITE, bounded=True, **_ATOMIC),
    Method(_DB, "transaction", None, _WRITE, atomic=True),
    Method(_DB, "run_transaction", None, _WRITE),
    Method(_DB, "commit", "_apply", _WRITE, internal=True),
    Method(_COLLECTION, "validate", "_fitted", _READ, internal=True),
    Method(_COLLECTION, "load", "_load", _WRITE, internal=True),
    Method(_DB, "query", "query", _READ, bounded=True),
    Method(_DB, "memoize", None, _WRITE),
    # Administration
    Method(_DB, "config", "_config", _READ, is_property=True),
    Method(_DB, "capabilities", None, _READ, is_property=True),
    Method(_DB, "owner", "owner", _READ, is_property=True),
    Method(_DB, "cluster", "_cluster", _ADMIN, is_property=True),
    Method(_DB, "closed", None, _READ, is_property=True),
    Method(_DB, "close", None, _ADMIN),
    Method(_DB, "stats", "stats", _READ),
    Method(_DB, "health", "health", _READ),
    Method(_DB, "calls", "calls", _READ),
    Method(_DB, "slow_queries", "slow_queries", _READ),
    Method(_DB, "metrics", None, _READ),
    Method(_DB, "flush", "flush", _ADMIN, traced=True),
    Method(_DB, "compact", "compact", _ADMIN, traced=True),
    Method(_DB, "refresh", "refresh", _ADMIN),
    Method(_DB, "backup", "_begin_backup", _ADMIN, traced=True),
    Method(_DB, "read_backup", "_backup", _ADMIN, internal=True),
    Method(_DB, "expire", "_expire", _WRITE, internal=True),
)

METHODS = {method.name: method for method in _TABLE}
"""The `Method` that describes each database and collection method, by name."""
WIRE_METHODS = {method.wire: method for method in _TABLE if method.wire is not None}

# The Raft log also carries the writes of eventual collections. No client may send this call.
MERGE = "_merge"


class Call(NamedTuple):
    """A pending call of a public method, as passed to `Backend.intercept`.

    Attributes:
        method: The description of the method.
        handle: The `VelocityDB` or `Collection` that it was called on.
        args: The positional arguments.
        kwargs: The keyword arguments.
        function: The standard implementation.
    """

    method: Method
    handle: Any
    args: tuple[Any, ...]
    kwargs: dict[str, Any]
    function: Callable[..., Any]

    def run(self) -> Any:
        """Run the standard implementation and return its result."""
        return self.function(self.handle, *self.args, **self.kwargs)


def intercepted(function: Callable[P, T]) -> Callable[P, T]:
    """Mark a method of the table whose calls go through the handle's `_intercept`, unless the
    handle's `_intercepts` is false.

    The `timeout` of a bounded method becomes the limit of the running call (_core/limits.pyi).
    Neither `_intercept` nor the method receives that argument.
    """
    method = METHODS[function.__name__]
    run: Callable[..., T] = function
    writes = method.writes_documents

    @wraps(function)
    @forwarder
    def call(handle: Any, /, *args: Any, **kwargs: Any) -> T:
        if writes:
            check_write(handle)
        if handle._intercepts:
            result: T = handle._intercept(method, function, args, kwargs)
            return result
        return run(handle, *args, **kwargs)

    @wraps(function)
    @forwarder
    def bounded_call(handle: Any, /, *args: Any, timeout: Timeout = None, **kwargs: Any) -> T:
        if timeout is not None:
            return Limits(timeout).run(call, handle, *args, **kwargs)
        if writes:
            check_write(handle)
        if handle._intercepts:  # as in `call`, to save its frame
            result: T = handle._intercept(method, function, args, kwargs)
            return result
        return run(handle, *args, **kwargs)

    wrapper: Callable[..., T] = bounded_call if method.bounded else call
    return checks_arguments(wrapper)
