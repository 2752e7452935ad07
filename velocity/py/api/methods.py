"""The method table: every call of a database or a collection, and how it may be treated.

The server, the client's retries, the replicated log, tracing and read-only checks all use this
table. A method is reachable over the network only if it has a wire name here. Wire names and
keyword arguments are stored in the Raft log and sent by released clients, so they never change.
"""

from collections.abc import Callable, Iterable, Mapping, Sequence
from datetime import timedelta
from enum import Enum
from functools import partial, wraps
from typing import Any, Literal, NamedTuple

from velocity._core.engine import CallChecks, OperationChecks, as_parts, is_output
from velocity._core.limits import Limits
from velocity.py.api.checks.arguments import CHECKS
from velocity.py.api.checks.usage import reviewed_operation
from velocity.py.records.frozen import frozen_dataclass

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


@frozen_dataclass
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
        untimed: Whether a server's `query_timeout` is waived, since the request bounds the work.
        by_id: Whether its first argument addresses `"one"` or `"many"` documents by id.
        fast_path: Whether the core has a binary request for it.
        commits: Its first argument is a list of conditions and writes (`backend.Op`).
        takes_operations: Whether its arguments are operations on several collections.
        removes: Whether it only removes data, so that a memory limit never rejects it.
        claims: Whether it returns a document that it has taken, which a cancelled task must get.
        pinned: Whether it concerns the server that is connected, so that it never fails over.
        needs_admin: Whether it requires the admin role, whatever its `access`.
        metric: The kind of call under which `calls` and `slow_queries` report it, if any.
        queue_verb: The operation on a job queue that it carries, if any.
        reads_inline: Whether it is a read that an event loop can attempt without a thread.
        takes_pipeline: Whether it may have a pipeline, whose stages can name other collections.
        names_collection: Whether an argument has the name of a collection that must exist.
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
    untimed: bool = False
    by_id: Literal["one", "many"] | None = None
    fast_path: bool = False
    takes_operations: bool = False
    commits: bool = False
    removes: bool = False
    claims: bool = False
    pinned: bool = False
    needs_admin: bool = False
    metric: str | None = None
    queue_verb: str | None = None
    reads_inline: bool = False
    takes_pipeline: bool = False
    names_collection: bool = False
    _is_composed: bool = False  # its general form only calls other methods of its handle
    _summarizes: bool = False  # its result has no documents, and does not depend on their order
    _has_id_order: bool = False  # its result is in id order unless it has a filter or a sort
    _has_open_ties: bool = False  # its sort on the wire ends with the id only if it says so
    _follows_writes: bool = False  # it reads the changes, so a snapshot does not have it
    _merges: bool = False  # it may change some fields of a document, and so store all again
    _takes_update: bool = False  # its second argument is an update
    _is_prepared: bool = False  # a cluster does its work in steps, ahead of its entry
    _ends_handles: bool = False  # earlier handles of the collection stop working
    _wire_order: tuple[str, ...] = ()  # of its arguments, if the wire has more by position than it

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
        if self._wire_order and 1 < len(args) <= len(self._wire_order):
            return attribute(**dict(zip(self._wire_order, args)), **kwargs)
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
            isinstance(stage, Mapping) and not is_output(stage)
            for pipeline in pipelines
            for stage in pipeline
        )


def _row(target: Target, name: str, access: Access, **columns: Any) -> Method:
    """Return a row, whose wire name is its name by default."""
    return Method(target, name, columns.pop("wire", name), access, **columns)


def _queue(verb: str, access: Access, **columns: Any) -> Method:
    name = f"queue_{verb}"
    return _collection(name, access, wire=f"_{name}", internal=True, queue_verb=verb, **columns)


_database, _collection = partial(_row, Target.DATABASE), partial(_row, Target.COLLECTION)
_READ, _WRITE, _ADMIN = Access.READ, Access.WRITE, Access.ADMIN
_ONE_CALL = {"push_down": True, "traced": True}
_ATOMIC = {**_ONE_CALL, "atomic": True}
_QUERY = {**_ONE_CALL, "bounded": True}
_CLAIM = {**_ATOMIC, "claims": True}
_ONE_ID = {**_ONE_CALL, "fast_path": True, "by_id": "one"}
_MANY_IDS = {**_ONE_ID, "by_id": "many"}
_BULK = {**_MANY_IDS, "bounded": True, "untimed": True, "metric": "batch"}
_OPERATIONS = {**_QUERY, "takes_operations": True, "metric": "batch"}
_COLUMNS = {"wire": None, "traced": True, "bounded": True, "_has_id_order": True}
_FIND = {
    **_QUERY,
    "reads_inline": True,
    "metric": "find",
    "_has_id_order": True,
    "_has_open_ties": True,
}
_PAGE = ("filter", "sort", "limit", "offset", "fields")
_DDL = {"changes_catalog": True, "traced": True}

_TABLE = (
    # Documents by id
    _collection("get", _READ, reads_inline=True, metric="get", **_ONE_ID),
    _collection("get_many", _READ, reads_inline=True, metric="get_many", **_MANY_IDS),
    _collection("add", _WRITE, traced=True, metric="put"),
    _collection("add_many", _WRITE, wire=None, traced=True, bounded=True),
    _collection("insert", _WRITE, metric="put", **_ONE_ID),
    _collection("insert_many", _WRITE, **_BULK),
    _collection("put", _WRITE, metric="put", **_ONE_ID),
    _collection("put_many", _WRITE, **_BULK),
    _collection("replace", _WRITE, metric="put", **_ONE_ID),
    _collection("update", _WRITE, metric="update", _merges=True, _takes_update=True, **_ONE_ID),
    _collection("delete", _WRITE, removes=True, metric="delete", **_ONE_ID),
    _collection("delete_many", _WRITE, removes=True, **_BULK),
    _collection(
        "compare_and_swap", _WRITE, atomic=True, metric="compare_and_swap", _merges=True, **_ONE_ID
    ),
    # The mapping protocol
    _collection("__contains__", _READ, by_id="one"),
    _collection("__getitem__", _READ, by_id="one", traced=True, metric="get", _is_composed=True),
    _collection("__setitem__", _WRITE, by_id="one"),
    _collection(
        "__delitem__",
        _WRITE,
        by_id="one",
        removes=True,
        traced=True,
        metric="delete",
        _is_composed=True,
    ),
    _collection("__len__", _READ, push_down=True, _is_composed=True),
    _collection("__iter__", _READ, wire=None),
    _collection("keys", _READ, wire=None),
    _collection("values", _READ, wire=None),
    _collection("items", _READ, wire=None),
    _collection("pop", _WRITE, by_id="one", removes=True, **_CLAIM),
    _collection("popitem", _WRITE, removes=True, **_CLAIM),
    _collection("setdefault", _WRITE, by_id="one", **_ONE_CALL),
    _collection("clear", _WRITE, removes=True, _is_composed=True, **_QUERY),
    # Queries
    _collection("scan", _READ, wire="_begin_scan"),
    _collection("scan_page", _READ, wire="_page", internal=True),
    _collection("find", _READ, _wire_order=_PAGE, **_FIND),
    _collection("find_one", _READ, _wire_order=_PAGE[:2], **_FIND),
    _collection("first_match", _READ, wire="_first_match", internal=True, bounded=True),
    _collection("count", _READ, reads_inline=True, metric="count", _summarizes=True, **_QUERY),
    _collection("distinct", _READ, _summarizes=True, **_QUERY),
    # See only_reads.
    _collection("aggregate", _READ, metric="aggregate", takes_pipeline=True, **_QUERY),
    _collection("cursor", _READ, wire=None, traced=True, _has_id_order=True),
    _collection("aggregate_cursor", _READ, wire=None, traced=True),
    _collection(
        "open_cursor", _READ, wire="_open_cursor", internal=True, bounded=True, takes_pipeline=True
    ),
    _collection(
        "read_cursor", _READ, wire="_read_cursor", internal=True, bounded=True, pinned=True
    ),
    _collection("explain", _READ, _wire_order=_PAGE[:4], _has_id_order=True, **_QUERY),
    _collection("search", _READ, metric="search", _follows_writes=True, **_QUERY),
    _collection("watch", _READ, wire="_changes", _follows_writes=True),
    # Writes by filter
    _collection(
        "find_one_and_update",
        _WRITE,
        bounded=True,
        metric="find_one_and_update",
        _takes_update=True,
        _wire_order=("filter", "update", "sort", "upsert", "return_new"),
        **_CLAIM,
    ),
    _collection(
        "find_one_and_delete",
        _WRITE,
        bounded=True,
        removes=True,
        metric="find",
        _wire_order=_PAGE[:2],
        **_CLAIM,
    ),
    _collection("update_where", _WRITE, metric="update", _takes_update=True, **_QUERY),
    _collection("delete_where", _WRITE, removes=True, metric="delete", **_QUERY),
    _collection("backfill", _WRITE, wire="_backfill", internal=True),
    # Columns
    _collection("column", _READ, **_COLUMNS),
    _collection("to_arrow", _READ, **_COLUMNS),
    _collection("to_pandas", _READ, **_COLUMNS),
    _collection("import_file", _WRITE, wire=None),
    _collection("export_file", _READ, wire=None, traced=True, _is_composed=True),
    _collection("put_arrow", _WRITE, traced=True, bounded=True),
    # A collection's definition
    _collection("name", _READ, wire=None, is_property=True),
    _collection("level", _READ, internal=True),
    _collection("consistency", _READ, is_property=True),
    _collection("native_types", _READ, wire=None, is_property=True),
    _collection("change_count", _READ, is_property=True),
    _collection("schema", _READ, is_property=True),
    _collection("shard", _READ, is_property=True),
    _collection("indexes", _READ, is_property=True),
    _collection("evolve", _WRITE, _is_prepared=True, **_DDL),
    _collection("migrate_types", _WRITE, _ends_handles=True, **_DDL),
    _collection("create_index", _WRITE, _is_prepared=True, **_DDL),
    _collection("drop_index", _WRITE, removes=True, **_DDL),
    # Job queues, as in JobStore
    _queue("put", _WRITE),
    _queue("take", _WRITE),
    _queue("apply", _WRITE),
    _queue("enable", _WRITE),
    _queue("wait", _READ, bounded=True, untimed=True),
    _queue("time", _READ),
    _database("queue", _WRITE, wire=None),
    _database("lock", _WRITE, wire=None),
    _database("list_queues", _READ, wire=None),
    # The catalog
    _database("collection", _READ, wire="_collection"),
    _database("list_collections", _READ),
    _database("create_collection", _WRITE, wire="_create_collection", changes_catalog=True),
    _database(
        "rename_collection", _WRITE, changes_catalog=True, names_collection=True, _ends_handles=True
    ),
    _database(
        "drop_collection",
        _WRITE,
        changes_catalog=True,
        removes=True,
        names_collection=True,
        _ends_handles=True,
    ),
    # Batches and transactions
    _database("batch", _WRITE, **_OPERATIONS),
    _database("transact", _WRITE, atomic=True, **_OPERATIONS),
    _database("transaction", _WRITE, wire=None, atomic=True),
    _database("run_transaction", _WRITE, wire=None),
    _database("commit", _WRITE, wire="_apply", internal=True, commits=True),
    _database(
        "revalidate",
        _WRITE,
        wire="_revalidate",
        internal=True,
        commits=True,
        bounded=True,
        untimed=True,
    ),
    _collection("validate", _READ, wire="_fitted", internal=True),
    _collection("load", _WRITE, wire="_load", internal=True, needs_admin=True),  # skips schemas
    _database("query", _READ, bounded=True, names_collection=True),
    _database("memoize", _WRITE, wire=None),
    # Snapshots
    _database("snapshot", _READ, wire="_open_snapshot"),
    _database("close_snapshot", _READ, wire="_close_snapshot", internal=True, pinned=True),
    # Administration
    _database("config", _READ, wire="_config", is_property=True),
    _database("capabilities", _READ, wire=None, is_property=True),
    _database("owner", _READ, is_property=True),
    _database("cluster", _ADMIN, wire="_cluster", is_property=True),
    _database("closed", _READ, wire=None, is_property=True),
    _database("close", _ADMIN, wire=None),
    _database("stats", _READ),
    _database("health", _READ),
    _database("calls", _READ),
    _database("slow_queries", _READ),
    _database("metrics", _READ, wire=None),
    _database("flush", _ADMIN, traced=True),
    _database("compact", _ADMIN, traced=True),
    _database("refresh", _ADMIN),
    _database("backup", _ADMIN, wire="_begin_backup", traced=True),
    _database("read_backup", _ADMIN, wire="_backup", internal=True, pinned=True),
    _database("expire", _WRITE, wire="_expire", internal=True, removes=True),
)

METHODS = {method.name: method for method in _TABLE}
"""The `Method` that describes each database and collection method, by name."""
WIRE_METHODS = {method.wire: method for method in _TABLE if method.wire is not None}

# The calls of `db.cluster`. Each is sent as the first argument of the method "cluster".
_CLUSTER_TABLE = (
    _database("members", _READ),
    _database("leader", _READ),
    _database("lags", _READ),
    _database("position", _READ),
    _database("settings", _READ),
    _database("number", _READ),
    _database("settle", _READ),  # it may be sent twice, but only by a writer (server/guard.py)
    _database("identify", _READ, needs_admin=True),
    _database("check", _READ, needs_admin=True),
    _database("add", _ADMIN),
    _database("remove", _ADMIN),
    _database("leave", _ADMIN, pinned=True),
    _database("configure", _ADMIN),
    _database("transfer", _ADMIN),
    _database("resync", _ADMIN),
)
CLUSTER_OPERATIONS = {operation.name: operation for operation in _CLUSTER_TABLE}


def operation_of(method: Method, args: Sequence[Any]) -> Method:
    """Return the row that describes a call: that of its cluster operation, or else its method."""
    if method.name == "cluster" and args and isinstance(args[0], str):
        return CLUSTER_OPERATIONS.get(args[0], method)
    return method


def method_names(**columns: object) -> frozenset[str]:
    """Return the names of the methods that have these values in their columns."""
    rows = (row for row in _TABLE if all(getattr(row, key) == columns[key] for key in columns))
    return frozenset(row.name for row in rows)  # vars(row) would slow every later attribute access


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


class DefinitionChanges:
    """Shows that this process has changed a schema or an index, through any handle.

    Attributes:
        last: An object that each such call replaces.
    """

    last = object()

    @classmethod
    def noting[**P, T](cls, method: Callable[P, T]) -> Callable[P, T]:
        @wraps(method)
        def call(*args: P.args, **kwargs: P.kwargs) -> T:
            try:
                return method(*args, **kwargs)
            finally:
                cls.last = object()

        return call


# The usage checks of the intercepted methods that have any, by name.
CALL_CHECKS: dict[str, CallChecks] = {}
OPERATION_CHECKS = OperationChecks(reviewed_operation)


def _checks_of(method: Method, function: Callable[..., Any]) -> Callable[..., Any] | None:
    if method.target is Target.DATABASE:
        return OPERATION_CHECKS.apply if method.takes_operations else None
    code = function.__code__
    checks = CallChecks(method, code.co_varnames[1 : code.co_argcount], CHECKS.get(method.name))
    if not (method.writes_documents or checks.query or method.name in CHECKS):
        return None
    CALL_CHECKS[method.name] = checks
    return checks.apply


def intercepted[**P, T](function: Callable[P, T]) -> Callable[P, T]:
    """Mark a method of the table whose calls go through the handle's `_intercept`, unless the
    handle's `_intercepts` is false.

    The `timeout` of a bounded method becomes the limit of the running call (_core/limits.pyi).
    Neither `_intercept` nor the method receives that argument.
    """
    method = METHODS[function.__name__]
    run: Callable[..., T] = function
    apply = _checks_of(method, function)
    is_bounded, projects = method.bounded, "fields" in (function.__kwdefaults__ or ())

    @wraps(function)
    def call(handle: Any, /, *args: Any, **kwargs: Any) -> T:
        if kwargs and is_bounded and (timeout := kwargs.pop("timeout", None)) is not None:
            return Limits(timeout).run(call, handle, *args, **kwargs)
        if apply:
            args = apply(handle, args, kwargs)
        if handle._intercepts:
            result: T = handle._intercept(method, function, args, kwargs)
        else:
            result = run(handle, *args, **kwargs)
        return as_parts(handle.name, kwargs.get("fields"), result) if projects else result

    wrapper: Callable[..., T] = call
    is_definition = method.changes_catalog and method.target is Target.COLLECTION
    return DefinitionChanges.noting(wrapper) if is_definition else wrapper
