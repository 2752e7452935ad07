"""The database engine: collections of documents in one directory, or in memory only."""

from collections.abc import Callable, Iterable, Iterator, Mapping, Sequence
from datetime import timedelta
from typing import IO, Any, NoReturn, final, overload

from velocity._core.document import Document
from velocity._core.filter import Filter
from velocity._core.foreign import Default, Fields, TimeToLive

_Objects = Sequence[Mapping[str, Any]]

BUILD: str  # the build profile (setup.py)
AFTER: bytes
"""An index key with this suffix sorts after all entries that begin with the key."""

@final
class CASResult:
    """The result of `compare_and_swap`. It is truthy if the swap succeeded."""
    @property
    def success(self) -> bool:
        """Whether the document was as expected and was written."""
    @property
    def version(self) -> int:
        """The document's version after the call, or 0 if it does not exist."""
    @property
    def revision(self) -> str | None:
        """The document's revision after the call, or `None` if it does not exist.

        It is also `None` after a write in a transaction, which gets its revision at the commit.
        """
    @property
    def _stamp(self) -> int: ...
    @property
    def current_value(self) -> dict[str, Any] | None:
        """The document's fields after the call, or `None` if it does not exist.

        These are the new fields on success, and the conflicting ones on failure.
        """
    def __bool__(self) -> bool: ...

def cas_result_of(
    success: bool, version: int, value: dict[str, Any] | None, stamp: int = 0
) -> CASResult:
    """Build a CASResult from its attributes."""

def make_directory(path: str) -> None:
    """Durably create a directory and its parents, unless it exists. Raises StorageError."""

class Engine:
    """A handle of an open database. All methods are thread-safe.

    Args:
        data_dir: The data directory, or None for memory-only.
        of: Another handle, whose engine this one shares. It closes with the last handle.
        read_only: Reject writes through this handle. Without `of`, no file is written either.
        bounded: Keep documents on disk and cache `cache_size` bytes.
        max_memory: The memory limit in bytes, or 0 for none.
    """

    default: Callable[[Any], Any] | None  # converts foreign values

    def __init__(
        self,
        data_dir: str | None = None,
        *,
        of: Engine | None = None,
        read_only: bool = False,
        create: bool = True,
        bounded: bool = False,
        cache_size: int = 0,
        max_memory: int = 0,
        sync_writes: bool = False,
        flush_interval: float = 0.05,
        deterministic: bool = False,
        monotonic_stamps: bool = False,
        replica: bool = False,
        soft_limit: bool = False,
        history_size: int = 0,
        history_age: float = 0,
        container_limit: int = 0,
        keeps_hot_set: bool = False,
    ) -> None: ...
    def check_changeable(self) -> None:
        """Raise unless this thread may change the database through this handle."""

    @property
    def uuid(self) -> bytes:
        """The identity of the database. A restored backup has a new one."""

    @property
    def has_local_owner(self) -> bool:
        """Whether each call first applies the writes of an owner in this process."""
    @property
    def root(self) -> Engine: ...
    @property
    def handles(self) -> int:
        """The number of open handles of the engine, excluding the root."""
    @property
    def read_only(self) -> bool: ...
    @property
    def closed(self) -> bool: ...
    @property
    def reads_may_wait(self) -> bool: ...
    @property
    def outgrown_limit(self) -> int:
        """The container's limit if a memory-first engine has begun to evict, and otherwise 0."""
    @property
    def writes_may_wait(self) -> bool: ...
    @property
    def directory(self) -> str: ...
    def close(self) -> None: ...
    def create_collection(self, name: str, level: int, metadata: bytes = b"") -> bool: ...
    def replace_collection(self, collection: CollectionBase, copy: CollectionBase) -> None:
        """Drop a collection and give its name to another, atomically. Block its writes first."""
    def rename_collection(self, name: str, new_name: str) -> bool:
        """Return False if the new name exists. Raises NotFoundError."""
    def drop_collection(self, name: str) -> bool: ...
    def list_collections(self, copies: bool = False) -> list[str]: ...
    def metadata(self, collection: CollectionBase) -> bytes: ...
    def set_metadata(self, collection: CollectionBase, metadata: bytes) -> None:
        """Store up to 1 MiB with a collection. The bytes are opaque to the core.

        On return they are durable, as is every earlier write. On failure the old bytes remain.
        """
    def apply(
        self,
        ops: Iterable[tuple[str, Any, str | None, Fields | None, TimeToLive | None, int | None]],
    ) -> list[int]:
        """Apply a batch atomically, and return the new version for each operation.

        An operation is (kind, collection, id, fields, TTL or None, expected timestamp or None). The
        kinds are:

        - "put", "insert" (must be absent) and "replace" (must be present).
        - "update": merge into an existing document, keeping its expiry unless a TTL is given.
        - "edit": like "update", with an EditProgram. May raise EditDeclinedError.
        - "rewrite": like "replace", but keeps the expiry.
        - "restore": like "put", but the TTL is the expiry time in ns since the Unix epoch, or 0.
        - "merge": store another database's document, bypassing the schema. The TTL is its (version,
          creation time, expiry time).
        - "delete": returns 1 if the document existed, else 0.
        - "check": writes nothing and returns 0.
        - "unchanged": the id is None, and the expected timestamp is the change_count. Returns 0.
        - "unwritten": like "unchanged", but ignores expiry and eviction.
        - "update_if_present", and likewise for edit, rewrite, replace and delete: skipped,
          returning 0, if the document no longer exists.

        The expected timestamp is the document's `_stamp`, or 0 if it must be absent, and is
        compared with the state before the batch. Operations see the effects of earlier ones.

        Raises NotFoundError, DuplicateKeyError, ConflictError (an expected timestamp or
        change_count differs), SchemaError, MemoryLimitError or StorageError, and then changes
        nothing.
        """
    def apply_sequenced(self, ops: Iterable[tuple[Any, ...]]) -> int:
        """Like `apply`, but return the batch's sequence number, or 0 if there is no log."""
    def load(
        self,
        collection: CollectionBase,
        documents: Iterable[Document],
        ops: Iterable[tuple[Any, ...]] = (),
    ) -> None:
        """Store documents with their versions and times, in one batch that begins with `ops`."""
    def flush(self) -> None: ...
    def compact(self) -> int: ...
    def evict_all(self) -> None:
        """For tests: empty the cache, so that the next calls read from disk."""
    def stats(self) -> dict[str, Any]: ...
    def health(self, probe: bool = False) -> dict[str, str]: ...

class WouldBlock(BaseException):
    """A call on the event loop would have had to wait, and has had no effect."""

def without_commit_wait[T](call: Callable[..., T], /, *args: Any, **kwargs: Any) -> T:
    """Make a call in which writes by id, commits, validation, queue calls and new change readers
    raise WouldBlock instead of waiting for the commit lock. It must make at most one write.
    """

def before_commit_wait() -> int:
    """Raise WouldBlock within `without_commit_wait`, or in an inline call that has not written."""

def without_sync_wait[T](call: Callable[[], T], is_inline: bool, /) -> T:
    """Make a call whose writes return before they are durable, even with sync_writes.

    Until its first write, an inline call raises WouldBlock instead of waiting for a lock or for a
    read by id, so it can be repeated in another thread. From then on it waits, but is
    `unthrottled`.
    """

def unthrottled[T](call: Callable[..., T], /, *args: Any) -> T:
    """Make a call whose writes are not slowed down while compaction is behind."""

def take_unpaid_delay(engine: Engine) -> float:
    """Return the seconds that unthrottled writes were spared since the last call, at most 1."""

def sync_progress(engine: Engine) -> tuple[int, int]:
    """Return the sequence numbers of the newest durable write and of the newest write."""

def wait_synced(engine: Engine) -> None:
    """With sync_writes, make all writes durable, or roll back the rest and raise StorageError."""

class EngineSnapshot:
    def __init__(
        self, engine: Engine, collections: list[Any] | None = None, idles: bool = True
    ) -> None: ...
    @property
    def closed(self) -> bool: ...
    def close(self) -> None: ...
    def list_collections(self) -> list[str]: ...
    def _locate(self, name: str) -> tuple[int, str]: ...
    def _handle[T](self, kind: type[T], live: QueryBase) -> T: ...

def snapshot_statistics(engine: Engine) -> dict[str, float]: ...
def retention_switch_off(off: bool) -> None: ...
def snapshots_near_limit(engine: Engine) -> bool: ...
def with_commit_lock[T](engine: Engine, call: Callable[[], T]) -> T:
    """For tests: hold the commit lock during a call, which must not use the engine."""

class WriteLock:
    """A context manager that makes other threads' writes to some collections wait.

    It belongs to the thread, which may nest any number of them. After `seconds`, others ignore it.
    db/write_lock.h lists the writes that it does not exclude.
    """
    def __init__(
        self, engine: Engine, collections: Iterable[CollectionBase], seconds: float | None = None
    ) -> None: ...
    def __enter__(self) -> None: ...
    def make_strict(self) -> None:
        """Also exclude threads that hold older locks. The holder must take no further lock."""
    def __exit__(self, *error: object) -> None: ...

class LockHolder:
    """A context manager that releases the lock that it has taken, even after Ctrl-C."""
    def __enter__[T](self: T) -> T: ...
    def __exit__(self, *error: object) -> None: ...
    def _hold(self, lock: Any) -> None:
        """Enter a context manager until the block ends. Requires: not `locked`."""
    @property
    def locked(self) -> bool: ...

def while_waiting(callback: Callable[[], None]) -> Callable[[], None]:
    """Set the function that a thread calls every 10 ms while it waits for a write lock."""

def document_states(documents: Iterable[Document]) -> bytes:
    """Return the input of a scan's digest, as docs/internals/wire-protocol.md specifies it."""

def track_changes(c: CollectionBase) -> int:
    """Have writers record the ids that they change from now on. Return the `change_count`."""

def changed_since(c: CollectionBase, point: int) -> tuple[list[str] | None, int]:
    """Return the distinct ids that have changed since a point, and the next point.

    The first point comes from `track_changes`. The ids are None if they are no longer known.
    """

class CollectionBase:
    """The hot methods of a Collection, which call the core directly."""
    def __init__(self, engine: Engine, name: str) -> None:
        """Raises NotFoundError if the collection does not exist."""
    _waiting: Any
    _moved: Any  # in a forked child of a sharing owner: the replacement handle
    _intercepts: bool
    @property
    def _engine(self) -> Engine: ...
    @property
    def _is_legacy(self) -> bool: ...
    @property
    def _rejects_native(self) -> bool: ...
    @property
    def name(self) -> str:
        """The collection's name."""
    @property
    def _level(self) -> int:
        """The consistency level as a number: 0 local, 1 eventual, 2 quorum, 3 strong."""
    @property
    def _stale(self) -> bool: ...
    @property
    def _number(self) -> int: ...
    @property
    def change_count(self) -> int:
        """A counter that increases with every change to this collection."""
    @property
    def _ready(self) -> bool: ...
    @property
    def _snapshot(self) -> Any: ...
    @property
    def _live(self) -> Any: ...
    def _reap_some(self) -> None: ...
    def _set_ready(self) -> None: ...
    def _successor(self) -> Any: ...
    @overload
    def get(self, id: str, default: None = None, *, consistency: Any = None) -> Document | None:
        """Return the document with this id, or `default` if it does not exist."""
    @overload
    def get[T](self, id: str, default: T, *, consistency: Any = None) -> Document | T:
        """Return the document with this id, or `default` if it does not exist."""
    def get_many(self, ids: Iterable[str], *, consistency: Any = None) -> list[Document | None]:
        """Return the documents with these ids, in order, with None for each missing one."""
    def insert(
        self,
        id: str | Document,
        fields: Fields | None = None,
        *,
        ttl: TimeToLive | None = None,
        consistency: Any = None,
    ) -> int:
        """Insert a new document, and return its version."""
    def put(
        self,
        id: str | Document,
        fields: Fields | None = None,
        *,
        ttl: TimeToLive | None = None,
        consistency: Any = None,
    ) -> int:
        """Insert or replace a document, and return its new version."""
    def update(
        self,
        id: str,
        fields: Fields | _Objects,
        *,
        upsert: bool = False,
        ttl: TimeToLive | None = None,
        array_filters: _Objects | None = None,
        consistency: Any = None,
    ) -> int:
        """Atomically change fields of a document, and return its new version."""
    def replace(
        self,
        id: str | Document,
        fields: Fields | None = None,
        *,
        ttl: TimeToLive | None = None,
        consistency: Any = None,
    ) -> int:
        """Replace all fields of an existing document, and return its new version."""
    def delete(self, id: str, *, consistency: Any = None) -> bool:
        """Delete a document. Return True if it existed."""
    def insert_many(
        self,
        pairs: Iterable[Any],
        *,
        ttl: TimeToLive | None = None,
        consistency: Any = None,
        timeout: float | timedelta | None = None,
    ) -> int:
        """Insert several new documents atomically, and return their number."""
    def put_many(
        self,
        pairs: Iterable[Any],
        *,
        ttl: TimeToLive | None = None,
        consistency: Any = None,
        timeout: float | timedelta | None = None,
    ) -> int:
        """Insert or replace several documents atomically, and return their number."""
    def delete_many(
        self,
        ids: Iterable[str],
        *,
        consistency: Any = None,
        timeout: float | timedelta | None = None,
    ) -> int:
        """Delete several documents atomically, and return how many existed."""
    def compare_and_swap(
        self,
        id: Any,
        expected: Fields | None = None,
        value: Fields | None = None,
        expected_version: int | None = None,
        replace: bool = False,
        ttl: TimeToLive | None = None,
        consistency: Any = None,
        *,
        expected_revision: str | None = None,
    ) -> CASResult:
        """Atomically write a document if it has the expected fields, version or revision."""
    def _ids(self) -> list[str]: ...
    def _filter(self, spec: Mapping[str, Any]) -> Filter: ...
    def _count_filter(self, filter: Filter | Mapping[str, Any]) -> int: ...
    def __len__(self) -> int: ...
    def __contains__(self, id: object) -> bool: ...
    def __getitem__(self, id: str) -> Document: ...
    def __setitem__(self, id: str, fields: Fields) -> None: ...
    def __delitem__(self, id: str) -> None: ...

@final
class Scan(Iterator[Any]):
    """An iterator over the documents of a range, or over their ids.

    `low` (inclusive) and `high` (exclusive) are ids in UTF-8. `limit` is the maximum number of
    items. Threads may share a scan: each document goes to one of them.
    """

    def __init__(
        self,
        collection: CollectionBase,
        low: bytes,
        high: bytes | None,
        reverse: bool = False,
        limit: int | None = None,
        ids: bool = False,
    ) -> None: ...
    def __next__(self) -> Any: ...
    @property
    def buffered_count(self) -> int: ...
    def next_nowait(self) -> Any: ...

@final
class ColumnBytes:
    """A column's memory, exposed to arrays through the buffer protocol."""

@final
class ColumnData:
    """One column as described in eval/column.h. Owns its memory."""
    @property
    def name(self) -> str: ...
    @property
    def met(self) -> int:
        """The bitwise OR of the types of all rows."""
    @property
    def longest(self) -> int:
        """The length of the longest string, or 2**32 - 1 if no fixed width can hold them."""
    @property
    def count(self) -> int: ...
    @property
    def types(self) -> ColumnBytes: ...
    @property
    def values(self) -> ColumnBytes: ...
    @property
    def text(self) -> ColumnBytes: ...
    def objects(self) -> list[Any]: ...
    def starts_with_naive_time(self) -> bool: ...
    def characters(self, width: int) -> ColumnBytes: ...

class ColumnsBase(CollectionBase):
    """Adds the column reads from which arrays are built."""
    def _columns(
        self,
        paths: Iterable[str | None] | None,
        filter: Filter | Mapping[str, Any] | None = None,
    ) -> list[ColumnData]: ...
    def _columns_of(
        self, paths: Iterable[str | None] | None, documents: Iterable[Document]
    ) -> list[ColumnData]: ...
    def _clear_column_cache(self) -> None: ...

@final
class QueryResult(list[Document]):
    """The documents that a query found, in order.

    A result is a read-only list, so serializers such as FastAPI's accept it. Queries such as `find`
    return it; applications do not need to construct one.

    Args:
        documents: The documents found.
        has_more: Whether more matches follow them.
        total: The number of matches, or `None` to count them on first access.
        collection: The collection in which to count them.
        filter: The filter with which to count them.
    """

    def __init__(
        self,
        documents: list[Document],
        has_more: bool,
        total: int | None = None,
        collection: Any = None,
        filter: Any = None,
    ) -> None: ...
    @property
    def documents(self) -> list[Document]:
        """The documents found, at most `limit` of them."""
    @property
    def has_more(self) -> bool:
        """Whether more matches follow the last document returned."""
    @property
    def total(self) -> int:
        """The number of all matches, regardless of `limit` and `offset`.

        It may be counted on first access, and then reflects writes made since the query. With
        asyncio, await the collection's `count` instead.
        """
    @property
    def staleness(self) -> float:
        """The replication lag in seconds of the node that served the read.

        It is 0.0 unless the read used a weaker consistency level than the collection's.
        """
    def to_pandas(self) -> Any:
        """Return the documents as a `pandas.DataFrame`, in order. See `Collection.to_pandas`."""
    def copy(self) -> list[Document]:
        """Return the documents as a new list, which can be modified."""
    # These raise, so type checkers must reject their calls.
    append: None  # type: ignore[assignment]
    clear: None  # type: ignore[assignment]
    extend: None  # type: ignore[assignment]
    insert: None  # type: ignore[assignment]
    pop: None  # type: ignore[assignment]
    remove: None  # type: ignore[assignment]
    reverse: None  # type: ignore[assignment]
    sort: None  # type: ignore[assignment]
    limit: None
    skip: None
    def _documents_changed(self) -> None: ...
    def _set_staleness(self, seconds: float) -> None: ...
    def _repr_html_(self) -> str: ...

class Findings:
    """What the usage checks know of a collection. A handle shares it with its views and proxies."""

    may_be_strict: bool  # whether its calls need the checks of py/api/checks/strict.py
    converting: set[str]  # the fields for which the schema converts strings
    passed: set[Any]  # the paths, operands and checks that need no review

class CallChecks:
    """The usage checks of a method of a collection, whose positional parameters have `names`."""

    query: str | None  # the name of its filter or pipeline

    def __init__(
        self, method: Any, names: tuple[str, ...], of_arguments: Callable[..., None] | None
    ) -> None: ...
    def by_name(self, args: tuple[Any, ...], kwargs: dict[str, Any]) -> dict[str, Any]: ...
    def apply(
        self, handle: Any, args: tuple[Any, ...], kwargs: dict[str, Any], may_wait: bool = True
    ) -> tuple[Any, ...]:
        """Check a call. Return the `args` to pass on, and update `kwargs`.

        Raises WouldBlock if that takes a read, and the call may not wait or has an inline handle.
        """

class OperationChecks:
    """Like CallChecks, for a method of a database that takes operations or comparisons."""

    def __init__(self, of_paths: Callable[[Any, Any, Any, bool], Any]) -> None: ...
    def apply(
        self, db: Any, args: tuple[Any, ...], kwargs: dict[str, Any], may_wait: bool = True
    ) -> tuple[Any, ...]: ...
    def checked(self, db: Any, may_wait: bool, operation: Any) -> Any: ...

def checked_query(handle: Any, query: Any, may_wait: bool = True) -> Any:
    """Return a filter or a pipeline with the operands that the schema converts, or reject it."""

def check_paths(
    handle: Any, filter: Any, sort: Any, fields: Any, update: Any, may_wait: bool = True
) -> int:
    """Reject the paths that a strict schema lacks."""

def is_output(stage: object) -> bool: ...

ASSIGNING_OPERATORS: frozenset[str]

def doubtful_operands(handle: Any, filter: Any) -> set[tuple[str, str]] | None:
    """Return the paths and kinds of a filter's operands for py/api/checks/operand_checks.py.

    Raises QueryError if an operand of `_id` is not a string.
    """

COUNTING: str  # replaces the sort in the shape of a count
MERGED_MAX: int  # maximum ranges of an index that are merged
SOURCES_MAX: int  # maximum indexes of a cached plan
RANGES_MAX: int  # combinations of the values of several lists

def set_frame_builder(builder: Callable[[list[Document]], Any]) -> None: ...
def walk_budget(rival: int) -> int: ...

class IndexGone(Exception):
    """A plan cannot be used: its index was dropped, or it was made for other values."""

class QueryExecutor(ColumnsBase):
    """Adds the execution of plans made by py/embedded/planner/."""
    @property
    def _size(self) -> int:
        """The number of documents, including expired ones that have not been removed yet."""
    def _filter_with_id(self, spec: Mapping[str, Any]) -> Filter: ...
    def _scan_filter(
        self, filter: Filter | Mapping[str, Any], limit: int | None = None, skip: int = 0
    ) -> list[Document]: ...
    def _run(
        self,
        plan: Any,
        filter: Filter | None,
        order: Any,
        skip: int,
        limit: int | None,
        budget: int = 0,
        headers: bool = False,
    ) -> tuple[list[Document] | None, int, int]: ...
    def _count_plan(self, plan: Any, filter: Filter | None) -> int:
        """Count the documents that a plan finds. Raises IndexGone."""
    def _first_from(self, index: Index, multikey: int, low: bytes) -> Document | None: ...
    def _count_ranges(self, plan: Any) -> int | None:
        """Count the entries in the ranges of a covering plan, without reading documents.

        Return None if documents may have expired, or an index's multikey state has changed.
        """
    def _matches(self, document: Document, filter: Filter) -> bool: ...
    def _with_fields(self, document: Document, fields: Mapping[str, Any]) -> Document: ...

class IdIndex:
    """The ids of a collection, which the planner uses like a unique Index on "_id"."""

    name: str
    fields: list[tuple[str, int]]
    unique: bool
    multikey_fields: int
    def __init__(self, collection: CollectionBase) -> None: ...
    def count_range(self, low: bytes, high: bytes) -> int: ...

class IdGenerator:
    def generate(self) -> str | None:
        """Return an id that is greater than all previous ones, or None if the time is fixed."""

class IndexWalk:
    """Reads the matches of a plan that uses indexes or the ids."""
    def __init__(
        self,
        collection: QueryExecutor,
        plan: Any,
        filter: Filter | None,
        wanted: int | None,
        budget: int,
        headers: bool,
    ) -> None: ...
    @property
    def is_between_ties(self) -> bool: ...
    @property
    def is_sorted(self) -> bool: ...
    def step(self) -> list[Document] | None:
        """Return the matches among the next entries, or None at the end. Raises IndexGone."""
    def has_visited(self, document: Document) -> bool: ...

class TableWalk:
    """Reads the matches in a full collection scan as headers: documents without their fields."""
    def __init__(self, collection: QueryExecutor, filter: Filter, any_order: bool) -> None: ...
    def step(self) -> list[Document] | None: ...

class Sorter:
    """Sorts stored documents, and keeps the headers of the first `wanted` (None: all).

    With a workspace that may spill, those that exceed its memory go to a temporary file.
    """
    def __init__(
        self, collection: QueryExecutor, order: Any, wanted: int | None, workspace: Any = None
    ) -> None: ...
    def add(self, documents: Iterable[Document]) -> None: ...
    def add_scan(self, filter: Filter) -> None: ...
    def take(self, count: int) -> list[Document]: ...

def reread(
    collection: CollectionBase, headers: list[Document], start: int, filter: Filter
) -> tuple[list[Document], int]:
    """Return the documents of some headers that still match, and the index to continue at."""

def selector(collection: QueryBase, fields: Any) -> Callable[[Document], Document] | None:
    """Return a function that projects a stored document, or None if that requires Python."""

class QueryBase(QueryExecutor):
    """Adds the query entry points on which py/embedded/queries.py builds.

    find, find_one and find_one_and_update run queries with a cached plan (_cache_plan) directly,
    and pass the others to _find_uncached and _claim.
    """

    @property
    def _usable(self) -> dict[None, Any]:
        """One entry, under the key None: (index version, the indexes that plans may use)."""
    def count(
        self,
        filter: Mapping[str, Any] | None = None,
        *,
        consistency: Any = None,
        timeout: float | timedelta | None = None,
    ) -> int: ...
    def _count_cached(self, filter: Mapping[str, Any], monitored: bool = False) -> int | None:
        """Count the matches with a cached plan, or return None if there is none."""
    def find(
        self,
        filter: Mapping[str, Any] | None = None,
        *,
        sort: Any = None,
        limit: int | None = None,
        offset: int = 0,
        fields: Iterable[str] | None = None,
        consistency: Any = None,
        timeout: float | timedelta | None = None,
    ) -> QueryResult: ...
    def find_one(
        self,
        filter: Mapping[str, Any] | None = None,
        *,
        sort: Any = None,
        fields: Iterable[str] | None = None,
        consistency: Any = None,
        timeout: float | timedelta | None = None,
    ) -> Document | None: ...
    def find_one_and_update(
        self,
        filter: Mapping[str, Any],
        update: Mapping[str, Any] | _Objects,
        *,
        sort: Any = None,
        upsert: bool = False,
        return_new: bool = True,
        fields: Iterable[str] | None = None,
        ttl: TimeToLive | None = None,
        array_filters: _Objects | None = None,
        consistency: Any = None,
        timeout: float | timedelta | None = None,
    ) -> Document | None: ...
    def _inline_handle(self, kind: type[Any], default: Any) -> Any: ...
    def _find_documents(
        self, filter: Any, sort: Any, skip: int, limit: int | None
    ) -> list[Document]:
        """Return the result of a query, with a cached plan if there is one."""
    def _find_cached(
        self, filter: Any, sort: Any, skip: int, limit: int | None
    ) -> list[Document] | None:
        """Return the result of a query, or None if it has no cached plan."""
    def _find_short(
        self, filter: Any, sort: Any, skip: int, limit: int | None
    ) -> list[Document] | None:
        """Like `_find_cached`, but also None unless the query reads only a few documents."""
    def _cached_entries(self, filter: Any, sort: Any, limit: int | None) -> int | None:
        """Return the entries in the ranges of the cached plan, -1 for a scan, or None."""
    def _shape(self, filter: Any, sort: Any, limit: int | None = 1) -> Any:
        """Return the query's shape for _cache_plan, or None if its plan cannot be cached."""
    def _cache_plan(
        self, cached: Any, plan: Any, version: int, examined: int, limit: int | None
    ) -> None:
        """Cache `plan`, a CachedPlan, for queries of a shape returned by `_shape`."""
    @property
    def _evicts(self) -> bool: ...
    def _index_version(self) -> int: ...
    def _check_usable(self) -> None: ...
    def _rewrite(
        self,
        document: Document,
        fields: Mapping[str, Any],
        ttl: TimeToLive | None = None,
        merge: bool = False,
    ) -> Document | None: ...

class MatchWriter(QueryBase):
    """The writes by filter of an embedded collection. Each falls back to that of Collection."""
    def update_where(
        self,
        filter: Mapping[str, Any],
        fields: Mapping[str, Any] | _Objects,
        *,
        limit: int | None = None,
        upsert: bool = False,
        array_filters: _Objects | None = None,
        batch_size: int | None = None,
        consistency: Any = None,
        timeout: float | timedelta | None = None,
    ) -> int: ...
    def delete_where(
        self,
        filter: Mapping[str, Any],
        *,
        limit: int | None = None,
        batch_size: int | None = None,
        consistency: Any = None,
        timeout: float | timedelta | None = None,
    ) -> int: ...
    def find_one_and_delete(
        self,
        filter: Mapping[str, Any],
        *,
        sort: Any = None,
        fields: Iterable[str] | None = None,
        consistency: Any = None,
        timeout: float | timedelta | None = None,
    ) -> Document | None: ...
    def _edit_program(
        self,
        update: Any,
        document: Document | None = None,
        filter: Any = None,
        array_filters: Any = None,
    ) -> EditProgram | None:
        """Encode an update for an "edit" operation, or return None if the core does not cover it.

        With a document, the program may be valid only for that state of it.
        """

def write_few(
    c: QueryBase,
    filter: Any,
    update: Any,
    array_filters: Any,
    limit: int | None,
    upsert: bool = False,
) -> int:
    """Update the matches or, if `update` is None, delete them. Return their number.

    Return -1, having written nothing, unless they are few, the query has a cached plan, the core
    covers the update, and the write meets neither a conflict nor an invalid document.
    """

def write_ids(
    c: CollectionBase,
    filter: Any,
    update: Any,
    array_filters: Any,
    stamps: dict[str, int],
    point: int,
    required: bool,
) -> int:
    """Update the documents with these ids and commit timestamps, or delete them, in one batch.

    Return their number. Those that have been removed are skipped unless they are `required`.
    Raises EditDeclinedError, or ConflictError if the collection was written after `point`.
    """

def write_computed(c: CollectionBase, ops: Iterable[Any]) -> list[int]:
    """Like `Engine.apply`, but the batch counts against the call's memory budget."""

def match_memory() -> int:
    """Return the bytes with which a match counts against that budget, without its records."""

def update_memory(c: CollectionBase, document: Document, change: Any) -> int:
    """Return the bytes with which a batch would count the update of a stored document.

    `change` is an edit program, or all new fields. Raises EditDeclinedError or SchemaError.
    """

def add_stamps(stamps: dict[str, int], documents: list[Document]) -> None:
    """Store the commit timestamp of each document under its id."""

def read_ids(c: CollectionBase, ids: list[str], start: int) -> list[Document | None]:
    """Read the documents of some ids from index `start`: at least one, and fewer if they are large.

    A missing one is None. The read is not counted as a call.
    """

def prefetch_capacity(c: CollectionBase) -> int:
    """Return the most ids that `prefetch_ids` should get at once."""

def prefetch_ids(c: CollectionBase, ids: list[str]) -> None:
    """Load the table entries of documents that are about to be written, if that saves reads."""

def as_pair(pair: Any) -> tuple[str, Fields]:
    """Convert an item of put_many to (id, fields). Raises SchemaError."""

def check_update(update: object, id: object = None) -> int:
    """Reject fields to merge into the document `id` that no query could find afterwards."""

def check_filtered_write(filter: object, update: object = None) -> int:
    """Reject a missing filter, and check the update of the matches."""

def check_replacement(collection: object, id: object, fields: object) -> int:
    """Check the fields that become a whole document of the named collection."""

def check_swap(
    collection: object,
    id: object,
    expected: object,
    value: object,
    version: object,
    replace: object,
    revision: object,
) -> int:
    """Check the arguments of compare_and_swap."""

def checked_pair[T](collection: str, pair: T) -> T:
    """Check an item of put_many, and return it."""

def check_pairs(collection: str, pairs: object) -> None:
    """Check the items of put_many, unless they are lazy."""

def as_parts[T](collection: str, fields: object, found: T) -> T:
    """Return a query's document or result. If `fields` has projected it, mark it as partial."""

class EditDeclinedError(Exception):
    """The core does not apply an update with operators. Nothing was changed, and the caller must
    use the general path, which also reports errors.
    """

@final
class EditProgram:
    """An update that is encoded for one collection: the fields of an "edit" operation."""

def without_unset(update: Any) -> Any:
    """Reduce a pydantic instance, as an update or in a $set, to the fields that were set."""

def simple_update_fields(document: Document, update: Any) -> dict[str, Any] | None:
    """Return the fields that $set and $inc assign in a document, or None if the update is invalid
    or does anything else.
    """

@final
class ChangeReader(Iterator[Any]):
    """A position in a collection's change feed, and an iterator over the changes read so far.

    Only one thread at a time may call `read`. Raises HistoryLostError, or QueryError for an invalid
    filter.

    Args:
        since: The batch after which to start. None starts with writes acknowledged from now on.
        position: The operation of that batch after which to start. None skips the entire batch.
        filter: Selects the changes after which the document matches, and all removals.
        make: Converts (kind, id, document, version, sequence, position) to the item to yield, or
            returns None to skip the change.
        skipped: Sequence numbers to skip.
        base: Added to the engine's sequence numbers. `since=0` still means the start of the log.
        stamped: Changes have their timestamp instead of their position.
        subject: Only the batches that also change this collection are needed.
    """

    def __init__(
        self,
        collection: CollectionBase,
        since: int | None = None,
        position: int | None = None,
        filter: Mapping[str, Any] | None = None,
        make: Callable[[str, str, Document | None, int, int, int], object] | None = None,
        skipped: set[int] | None = None,
        base: int = 0,
        stamped: bool = False,
        subject: CollectionBase | None = None,
    ) -> None: ...
    @property
    def sequence(self) -> int: ...
    def __next__(self) -> Any: ...
    def __length_hint__(self) -> int: ...
    def read(self) -> bool:
        """Make changes available for iteration without waiting. Return False if there are none.

        An interrupt loses no change. Raises HistoryLostError if the next change is not retained.
        """
    def wait(self, sequence: int, seconds: float) -> bool: ...
    def weaken(self) -> None: ...
    def stop(self) -> None: ...

def written_collections(engine: Engine, sequence: int) -> tuple[int, list[int]]:
    """Return the engine's sequence number, and the numbers of the collections that may have been
    written or dropped after `sequence`. Except in a replica, only those with a ChangeReader count.
    """

def wait_for_watched_write(engine: Engine, sequence: int, seconds: float) -> None:
    """Wait for a write after `sequence` to a collection that has a ChangeReader."""

@final
class HistoryPin:
    """Keeps every owner of a directory from compacting away the changes after a sequence number."""

    def __init__(self, directory: str) -> None: ...
    def move(self, sequence: int) -> None: ...
    def close(self) -> None: ...

_Compiled = tuple[bool, list[tuple[Any, ...]]]

def set_fixed_time(ns: int) -> None:
    """Fix this thread's clock at `ns` since the Unix epoch. 0 restores the wall clock."""

def has_expired(engine: Engine) -> bool:
    """Return whether there are expired documents for a log entry to remove."""

def list_expired(engine: Engine) -> tuple[bytes, bool]: ...
def remove_listed(engine: Engine, listed: bytes) -> None: ...
def remove_expired(engine: Engine, only: CollectionBase | None = None) -> None:
    """Remove the documents that have expired at the current, possibly fixed, time."""

def use_portable_sizes(on: bool) -> None:
    """Set whether the log entries that this thread applies are limited by their portable sizes."""

def set_applying(engine: Engine, applying: bool) -> None:
    """Allow this thread, and no other, to change a replica, or allow none."""

def set_engine_time(engine: Engine, ns: int) -> None:
    """Set the time at which reads evaluate expiry. The steady clock advances it."""

def track_checksum(collection: CollectionBase) -> None:
    """Include a collection in documents_checksum. The first call reads all its documents."""

def documents_checksum(engine: Engine) -> int:
    """Return the checksum of the tracked collections. Call it on the applying thread."""

def collection_checksum(collection: CollectionBase) -> int | None:
    """Return a collection's checksum, or None if it is not tracked. Call it between two batches."""

def catalog_version(engine: Engine) -> int:
    """Return a counter of the engine's catalog changes since it was opened."""

def changed_names(engine: Engine, version: int | None) -> tuple[int, set[str] | None]:
    """Return `catalog_version`, and the names that the changes since `version` have involved.

    They are None if they are unknown. The engine keeps the latest ones from the first call on.
    """

def next_collection_number(engine: Engine) -> int:
    """Return the number that the next collection gets."""

def skip_collection_numbers(engine: Engine, number: int) -> None:
    """Give the next collection a number of at least `number`."""

def set_strict_legacy(engine: Engine, strict: bool) -> None:
    """Set whether legacy queues reject native values, as other legacy collections do."""

def check_memory(engine: Engine, size: int, headroom: bool = False) -> None:
    """Raise MemoryLimitError if `size` more bytes would exceed a soft max_memory."""

def set_disk_floor(engine: Engine, size: int) -> None:
    """Refuse the local writes that would leave less than `size` bytes free on the disk."""

def reclaim_space(engine: Engine, thorough: bool) -> bool:
    """Wait until compaction has freed some disk space. Return False if it can free none."""

@final
class Marker:
    """The applied-position marker: while it is set, every batch also stores this document."""
    def __init__(self, collection: CollectionBase, id: str) -> None: ...
    def set(self, fields: dict[str, Any] | None) -> None: ...

class BatchApplier:
    """Applies the single-document writes of a log entry, up to the first call of another kind."""
    def __init__(
        self,
        marker: Marker,
        methods: Mapping[str, Any],
        handles: Mapping[str, Any],
        read: Callable[[bytes], Any],
        failed: Callable[[Exception], Any],
    ) -> None: ...
    def run(self, calls: Sequence[bytes], state: dict[str, Any], replies: list[Any]) -> None: ...

def nested_column(data: ColumnData) -> tuple[Any, ...] | None:
    """Return the tree of a column of lists or objects, or None if it has none."""

def encode_field(c: CollectionBase, value: object) -> bytes: ...
def put_rows(
    c: CollectionBase,
    ids: str | Callable[[], str],
    keep_id: bool,
    east_us: int | None,
    stream: object,
    encoded: Sequence[int],
    on_decline: Callable[[list[int]], int] | None = None,
) -> int: ...
def set_schema(collection: CollectionBase, schema: _Compiled | None) -> None:
    """Install a schema without validating the existing documents.

    `schema` is (strict, [(name, type number, required[, default])]), or None.
    """

@final
class SchemaChange:
    def __init__(self, collection: CollectionBase, schema: _Compiled | None) -> None: ...
    def advance(self, work: int, indexes: Iterable[Index | None]) -> bool: ...
    def enforce(self, indexes: Iterable[Index | None]) -> None: ...
    def end(self, commits: bool = False) -> None: ...

@final
class UnfilledDocuments:
    def __init__(self, collection: CollectionBase, schema: _Compiled) -> None: ...
    def __iter__(self) -> UnfilledDocuments: ...
    def __next__(self) -> list[tuple[str, int]]: ...

def fill_listed(collection: CollectionBase, ids: Iterable[str]) -> None: ...
def fill_documents(collection: CollectionBase) -> int: ...
def validated_fields(
    collection: CollectionBase, id: Any, fields: Any, fill: bool
) -> Mapping[str, Any]: ...
def raise_unmet(name: str, id: str | None, unmet: int) -> NoReturn:
    """Raise the exception for an unmet precondition (write/apply.h) of a document."""

class SortedKeys:
    """An ordered set of byte strings. Ranges include `low` and exclude `high`."""

    def first(self, low: bytes, high: bytes) -> bytes | None: ...
    def last(self, low: bytes, high: bytes) -> bytes | None: ...
    def count(self, low: bytes, high: bytes) -> int: ...

class TableIndex:
    """An entry is the key of a value at each path, the sort key, and the document's position."""

    entries: SortedKeys | None  # None once a document has had too many
    paths: tuple[str, ...]
    order: tuple[tuple[str, int], ...]
    list_paths: set[str]  # those at which a document has had a list, as recorded by `keys_of`

class DocumentTable(dict[str, Document | None]):
    """Documents by id, with None for a deleted one. Only item assignment may change it.

    Args:
        keys_of: Returns the keys for lists and nested paths, or None if there are too many.
    """

    ids: list[str]  # in the order of their first assignments
    positions: dict[str, int]  # in `ids`
    undo_ids: list[str]  # of each assignment
    undo_documents: list[Document | None]  # the value before each assignment

    def __init__(
        self,
        documents: Iterable[tuple[str, Document | None]],
        keys_of: Callable[[TableIndex, Document], list[bytes] | None],
    ) -> None: ...
    def sorted_ids(self) -> SortedKeys:
        """Return the ids that have a document, in UTF-8."""
    def index(self, paths: tuple[str, ...], order: tuple[tuple[str, int], ...]) -> TableIndex:
        """Return an index, which is built on first use."""
    def document_of(self, entry: bytes) -> Document:
        """Return the document of an index entry, or of its end."""

class TransactionBase:
    """The frequent methods of a Transaction on an embedded database."""

    def _check_growth(self) -> None: ...
    def commit(self) -> None: ...
    def done(self, job: Any, result: Any = None) -> None: ...
    def get(self, collection: str, id: str, default: Any = None) -> Any: ...
    def find_one(
        self,
        collection: str,
        filter: Mapping[str, Any] | None = None,
        *,
        sort: Any = None,
        fields: Iterable[str] | None = None,
        timeout: float | timedelta | None = None,
    ) -> Document | None: ...
    def add(self, collection: str, fields: Fields, *, ttl: TimeToLive | None = None) -> str: ...
    def insert(
        self,
        collection: str,
        id: str | Document,
        fields: Fields | None = None,
        *,
        ttl: TimeToLive | None = None,
    ) -> int: ...
    def put(
        self,
        collection: str,
        id: str | Document,
        fields: Fields | None = None,
        *,
        ttl: TimeToLive | None = None,
    ) -> int: ...
    def replace(
        self,
        collection: str,
        id: str | Document,
        fields: Fields | None = None,
        *,
        ttl: TimeToLive | None = None,
    ) -> int: ...
    def update(
        self,
        collection: str,
        id: str,
        fields: Fields | Sequence[Mapping[str, Any]],
        *,
        upsert: bool = False,
        ttl: TimeToLive | None = None,
        array_filters: Sequence[Mapping[str, Any]] | None = None,
    ) -> int: ...
    def delete(self, collection: str, id: str) -> bool: ...

def open_block(transaction: object) -> None:
    """Record that this thread, task or greenlet has entered the transaction's `with` block."""

def close_block(transaction: object) -> None:
    """Record that the transaction's block has ended, if it has one."""

def own_blocks() -> tuple[Any, ...]:
    """Return the transactions whose blocks this thread, task or greenlet is in."""

def check_write(target: object) -> int:
    """Reject a write to a collection or a database in the block of that database's transaction."""

def begin_transaction[T](
    kind: type[T], db: object, engine: Engine | None, handles: dict[str, Any]
) -> T | None:
    """Return a new transaction, or None unless `engine` is open and writable in this process."""

def verify_directory(path: str) -> tuple[int, list[str]]: ...
def fault_set(
    point: str, after: int, sys_errno: int, once: bool = False, short: bool = False
) -> None:
    """For tests: make a system call fail. log/faults.h lists the points."""

def hash_mask_set(mask: int) -> None:
    """For tests: engines opened from now on use only these bits of id hashes."""

def clock_shift(seconds: int) -> None:
    """For tests: shift the engines' wall clock forward."""

def fault_clear() -> None:
    """For tests: remove the injected faults."""

def file_watch(
    watcher: Callable[[str, str, str | None, bool, int], object] | None,
    point: str | None = None,
    with_files: bool = False,
    /,
) -> None:
    """For tests: call watcher(point, path, to, done, sys_errno) before and after each file
    operation, or only at `point`, which may be a pause point. `with_files` selects both.

    It runs on the calling thread, which may hold engine locks. None removes it.
    """

def set_memory_limit(limit: int, groups: Iterable[bytes]) -> None:
    """Scale the core's buffers to the memory limit of the process, in bytes. 0 means none.

    `groups` are the directories of the cgroups whose memory bounds every call.
    """

def segment_size_set(size_min: int) -> None:
    """For tests: set the minimum segment size of every log in the process. 0 restores it."""

def yield_interval_set(steps: int) -> None:
    """For tests: suspend large batches at the pause point `batch` after this many steps."""

def lock_free_pauses_set(pauses: bool) -> None:
    """For tests: pass the pause point `lock_free` after each step of a lock-free commit."""

def work_count_start() -> None:
    """For tests: count the examined documents, and pool no buffers. Call it before any open."""

def work_examined() -> int:
    """For tests: return the number of documents that all engines' scans have examined."""

def write_buffer_size_set(size: int) -> None:
    """For tests: flush the write buffer to a run at this many bytes. 0 restores the default."""

@final
class Index:
    """One index of a collection. If it is dropped, calls raise NotFoundError."""
    @property
    def collection(self) -> CollectionBase: ...
    @property
    def name(self) -> str: ...
    @property
    def fields(self) -> list[tuple[str, int]]: ...
    @property
    def unique(self) -> bool: ...
    @property
    def multikey(self) -> bool: ...
    @property
    def multikey_fields(self) -> int:
        """A mask with bit i set if field i is multikey. The bits above 31 count its changes."""
    @property
    def entries(self) -> int: ...
    @property
    def memory(self) -> int: ...
    def key(self, values: Iterable[Any]) -> bytes:
        """Return the key prefix of all entries with these leading values. With AFTER appended, it
        sorts after all of them.
        """
    def count_range(self, low: bytes = b"", high: bytes | None = None) -> int: ...
    def scan(
        self,
        low: bytes = b"",
        high: bytes | None = None,
        reverse: bool = False,
        limit: int | None = None,
    ) -> list[tuple[tuple[Any, ...], int]]: ...
    def documents(
        self,
        low: bytes = b"",
        high: bytes | None = None,
        reverse: bool = False,
        limit: int | None = None,
    ) -> list[Document]: ...

CALLS: tuple[str, ...]
TIME_BOUNDS: tuple[float, ...]

def count_calls(engine: Engine, slow: float | None = None) -> None: ...
def call_times(engine: Engine) -> dict[str, tuple[int, float, list[int]]]: ...
def sync_times(engine: Engine) -> tuple[float, list[int]]: ...
def monitored_query(c: CollectionBase, name: str, call: Any, query: Any, *more: Any) -> Any: ...
def set_local_owner(root: Engine, owner: Engine) -> None: ...
def is_follower(engine: Engine) -> bool: ...
def catalog_changes(engine: Engine) -> int: ...
def index_names(collection: CollectionBase) -> list[str]: ...
def index_matches(index: Index, fields: Any, unique: bool, where: Any) -> bool: ...
def follower_lag(engine: Engine) -> float: ...
def follow_catch_up(engine: Engine, timeout: float) -> None: ...
def follow_run(engine: Engine, seconds: float) -> bool: ...
def after_fork(handler: Callable[[], None]) -> Callable[[], None]: ...
def detect_fork() -> None: ...
def clear_plan_cache(collection: CollectionBase) -> None: ...
def directory_owner(engine: Engine) -> tuple[int | None, str]: ...
def is_replaced(engine: Engine) -> bool: ...
def locks_are_trusted(fd: int) -> bool: ...

@final
class DirectoryLock:
    def __new__(cls, path: str) -> DirectoryLock: ...
    def acquire(self) -> bool: ...
    def is_lost(self) -> bool: ...
    def owner(self) -> str: ...
    def close(self) -> None: ...

def find_index(collection: CollectionBase, name: str) -> Index | None: ...

@final
class TentativeIndex:
    def __init__(
        self,
        collection: CollectionBase,
        name: str,
        fields: list[tuple[str, int]],
        unique: bool,
        where: Mapping[str, Any] | None,
    ) -> None: ...
    @property
    def index(self) -> Index: ...
    @property
    def is_open(self) -> bool: ...
    def advance(self, work: int) -> bool: ...
    def close(self) -> None: ...

def create_index(
    collection: CollectionBase,
    name: str,
    fields: list[tuple[str, int]],
    unique: bool = False,
    where: Mapping[str, Any] | None = None,
) -> bool: ...
def create_indexes(
    collection: CollectionBase,
    definitions: Sequence[tuple[str, list[tuple[str, int]], bool, Mapping[str, Any] | None]],
) -> None: ...
def drop_index(collection: CollectionBase, name: str) -> bool: ...

@final
class PreparedClaim:
    """A find_one_and_update with a fixed filter, sort and set of fields, for repeated use."""
    def __init__(
        self,
        collection: QueryBase,
        filter: dict[str, Any],
        sort: str | list[str] | None,
        constants: dict[str, Any],
        given: tuple[str, ...] = (),
        timed: tuple[str, ...] = (),
        listless: dict[str, Any] | None = None,
        only: dict[str, Any] | None = None,
    ) -> None: ...
    def take(self, values: tuple[Any, ...]) -> Any: ...

def stream_backup(engine: Engine, write: Callable[[bytes], object], follows_feed: bool) -> bool:
    """Call `write` with the header and each block of a full backup, for a BackupStreamReader.

    It reads an engine snapshot, unless it `follows_feed` from the start. Returns False if that
    snapshot was revoked or writers outran the feed. An exception from `write` ends it.
    """

@final
class BackupStreamReader:
    """Validates and loads the blocks of `stream_backup`. Raises CorruptionError."""
    def __init__(self, header: bytes, path: str) -> None: ...
    @property
    def totals(self) -> tuple[int, int] | None:
        """After the last block, the numbers of collections and of documents."""
    def load(
        self, block: bytes, collections: dict[int, CollectionBase]
    ) -> tuple[int, str, int, bytes] | None:
        """Load the next block, or return the number, name, level and metadata that it declares."""

def write_backup(
    engine: Engine,
    fd: int,
    path: str,
    before: dict[str, Any] | None = None,
    progress: Callable[[int], object] | None = None,
) -> dict[str, Any] | None:
    """Write a backup to an open file, pipe or socket and return its summary.

    `before` is the summary of the base backup, with the ids of its `collections`. `path` is used in
    error messages. `progress` is called with the number of documents so far. Returns None if
    writers outran the backup, which must then be restarted. Raises BackupError if `before` belongs
    to another database.
    """

def pack_documents(documents: list[Document]) -> tuple[bytes, bytes] | None:
    """Return (names, records), or None unless all are unmodified documents of one collection."""

def unpack_documents(names: bytes, records: bytes) -> list[Document]:
    """Invert pack_documents. Raises ValueError if the input is malformed."""

def make_documents(
    records: Iterable[tuple[str, Mapping[str, Any], int, int, int, int]],
) -> list[Document]:
    """Build documents, with their versions and times, from a backend's stored records.

    Args:
        records: Tuples of `(id, fields, version, created, modified, expires)`. Times are in
            nanoseconds since the Unix epoch; `expires` is 0 for a document that never expires.

    Returns:
        One `Document` per record, in order.

    Raises:
        SchemaError: An id is invalid, or a field has a value that documents cannot hold.
    """

def records_of(
    documents: Iterable[Document],
) -> list[tuple[str, dict[str, Any], int, int, int, int]]:
    """Invert make_documents. Raises SchemaError for a document that no database has stored."""

def coalesce_changes(changes: Iterable[Any], found: dict[str, Document]) -> tuple[int, int, int]:
    """Record the latest document of each id in `found`. Return the growth in documents and in
    bytes, and the timestamp of the last document, or 0.
    """

def pack_writes(documents: list[Any], node: str) -> bytes | None:
    """Encode documents as remote writes of `node`, in the form of a message's list. Return None if
    one has no record, or has a value that needs a marker.
    """

@final
class LastWriteWinsBatch:
    """A batch of the remote writes that are newer than the local state; see write_codec.pxi."""

    newest: int
    def __init__(
        self, collection: Any, clock_records: Any, writes: list[bytes], wins: Any, read: Any
    ): ...
    def apply(self) -> int: ...

@final
class BackupReader:
    """Reads a backup from an open file. Raises CorruptionError if it is not a valid backup."""
    def __init__(self, file: IO[bytes], path: str) -> None: ...
    @property
    def summary(self) -> dict[str, Any]:
        """The backup's database, id, before (the id of its base), since, sequence, made, whole,
        records, documents and address.
        """
    def collections(self) -> list[tuple[int, str, int, bytes]]:
        """Return (number, name, level, metadata) for each collection."""
    def check(self, progress: Callable[[int], object] | None = None) -> int:
        """Read and verify the entire file. Return the number of records."""
    def load_names(self, collections: dict[int, CollectionBase]) -> None:
        """Load the backup's name dictionaries into the collections that have none yet."""
    def load(
        self,
        engine: Engine,
        collections: dict[int, CollectionBase],
        progress: Callable[[int], object] | None = None,
    ) -> None:
        """Load the backup into a database. Requires: no concurrent writers.

        `collections` maps numbers in the backup to target collections; others are skipped.
        """

def salvage(
    directory: str, fd: int, path: str, progress: Callable[[int], object] | None = None
) -> tuple[dict[str, Any], list[tuple[str, int, int, str | None, str | None]]]:
    """Write the readable data of a corrupt directory to a backup. Return (summary, losses).

    A loss is (file, start offset, end offset, collection, id). An end of 0 means the end of the
    file.
    """

AGAIN: object  # returned by FastPathCall.answer if the call must be resent
ENDED: object  # returned by an exchange if the server did not execute the call
WAITING: object  # returned by an exchange if the reply is pending

MAILBOX_PAYLOAD_MAX: int  # bytes

class Mailbox:
    """Memory that a client shares with its server, for one call at a time."""

    count: int  # number of requests sent
    reply_pending: bool  # a reply is outstanding
    def __init__(self, memory: int, fd: int, silence: float) -> None: ...
    def ask(self, request: int, call: FastPathCall, check_alive: Callable[[], object]) -> Any: ...
    def exchange(
        self, request: int, kind: int, payload: bytes, check_alive: Callable[[], object]
    ) -> Any: ...

class FastPathCall:
    """A fast-path call: encodes the request and decodes the reply."""

    kind: int  # frame kind
    payload: bytes
    def answer(self, payload: bytes | bytearray | memoryview) -> Any: ...

class RemoteNames:
    """A client's view of a collection on one server instance. Its methods build calls."""

    name: str
    number: int
    default: Default | None
    def __init__(
        self,
        name: str,
        number: int,
        default: Default | None = None,
        is_legacy: bool = False,
    ) -> None: ...
    get: Callable[..., FastPathCall]
    get_many: Callable[..., FastPathCall]
    insert: Callable[..., FastPathCall]
    put: Callable[..., FastPathCall]
    replace: Callable[..., FastPathCall]
    update: Callable[..., FastPathCall]
    edit: Callable[..., FastPathCall]
    delete: Callable[..., FastPathCall]
    insert_many: Callable[..., FastPathCall]
    put_many: Callable[..., FastPathCall]
    delete_many: Callable[..., FastPathCall]
    compare_and_swap: Callable[..., FastPathCall]

class ConnectionState:
    """The core's part of a client's connection."""

    request: int  # id of the latest request
    def next_request(self) -> int: ...
    def unblock(self, native: tuple[Any, Any] | None) -> None: ...

def is_transaction_call(payload: bytes) -> bool: ...
def has_input(fd: int) -> bool: ...
def exchange(connection: Any, call: FastPathCall) -> Any: ...

class FastPathClient:
    """Makes a collection's fast-path calls, falling back to the subclass's `call`."""

    backend: Any
    server_names: tuple[bytes, RemoteNames] | None  # of the server instance last used
    def request(self, method: str, args: tuple[Any, ...], kwargs: dict[str, Any]) -> Any: ...

class FastPathHandler:
    """Handles fast-path requests for an open database, raising the errors of its own methods."""
    def __init__(self, engine: Engine, transactions: bool = False) -> None: ...
    def answer(self, kind: int, payload: bytes) -> bytes: ...

def is_query_call(payload: bytes) -> bool: ...
def query_call_parts(payload: bytes) -> tuple[bytes, bytes, bytes, bytes] | None: ...

class Statements:
    """The prepared statements of one server."""

    executed: int  # calls that the core has executed
    def __init__(self, engine: Engine, timeout: float, memory: int) -> None: ...
    def prepare(
        self, payload: bytes, collection: QueryBase, filter: Any, sort: Any, fields: Any
    ) -> None: ...
    def clear(self) -> None: ...

def load_openssl(path: bytes | None) -> bool: ...

class TLSContext:
    def __init__(
        self, ca: bytes, cert: bytes, key: bytes, security_level: int, check_hostname: bool
    ) -> None: ...
    def accept(self) -> TLSFilter: ...
    def connect(self, host: bytes) -> TLSFilter: ...

class TLSFilter:
    established: bool
    def is_open(self) -> bool: ...
    def decrypt(self, records: bytes) -> bytes: ...
    def encrypt(self, plain: bytes) -> bytes: ...
    def peer_names(self) -> list[str]: ...

ON_ENDED: int
ON_WARNING: int
ON_ACCEPTED: int
ON_RELAY: int
ON_BURST: int

class Roles:
    """A client's role on each collection, or on all for None."""

    def __init__(self, roles: Mapping[str | None, int]) -> None: ...
    def replace(self, roles: Mapping[str | None, int]) -> None:
        """Change the roles of all connections that have this object."""

class Request:
    """A request or an event (serve/server.h) for Python to handle, once.

    One of kind RESULT is a slow query that the core has executed, with the payload of its CALL.
    """

    server: SocketServer
    kind: int  # of its frame, or one of ON_*
    connection: int
    connected: bool  # false from before the connection's ON_ENDED
    payload: bytes
    seconds: float  # the duration of a slow query
    origin: str  # in a handshake: describes the client
    names: list[str] | None  # in a handshake: those of its certificate, or None without TLS
    def has_hung_up(self) -> bool:
        """Poll its socket. After a pause of the process, `connected` can be out of date."""
    def begin(self) -> None:
        """Mark the request as being executed by this thread."""
    def suspend(self) -> None:
        """Stop attributing this thread's writes to the request, which another thread answers."""
    def park(self) -> None:
        """Leave a wait for the jobs of a queue to the core, which sends the reply."""
    def answer(self, kind: int, payload: bytes) -> None: ...
    def answer_later(self, kind: int, payload: bytes) -> None:
        """Like `answer`, but the reply may wait for `server.flush` or the next `finish`."""
    def finish(self) -> None:
        """Return it to the core unless it is answered, as freeing it does.

        A slow query gets its reply, a begun request an unknown outcome, and any other none.
        """
    def next_member(self) -> Request | None:
        """Begin the next request of a burst. After 1 MiB of replies, the rest comes again later."""
    def secure(self, context: TLSContext) -> None:
        """For ON_ACCEPTED: give the connection a TLS filter."""
    def ask_for_relay(self) -> None:
        """For ON_ACCEPTED: let Python terminate TLS. An ON_RELAY follows, with the sockets."""
    def take_sockets(self) -> list[int]:
        """Take ownership of the descriptor of a PEER, or of the two that a relay connects."""
    def take_filter(self) -> TLSFilter | None:
        """Take the filter of a PEER."""
    def restrict(self, roles: Roles) -> None:
        """For a HELLO: set the connection's roles, which the server keeps until it is freed."""

HANDLES_KEEP_OPEN: str
NOTHING_CHANGED: str
MARK_SIZE: int
MARK_SLOTS: int

def read_mark(data: bytes) -> tuple[int, int, int, bool]: ...
def recovered_sequence(engine: Engine) -> int:
    """Return the last sequence number that was in the log when the database was opened."""

class SocketServer:
    """Serves on listening sockets, and takes ownership of their descriptors."""

    backlogged: bool
    stopped: bool
    def __init__(
        self,
        handler: FastPathHandler,
        statements: Statements,
        sockets: dict[int, bool],
        refusals: tuple[bytes, ...],
        *,
        stall_timeout: float,
        handshake_timeout: float,
        handshakes_max: int,
        forwards: bool,
        marks: memoryview | None,
        welcome: bytes,
    ) -> None: ...
    def flush(self) -> None: ...
    def register_thread(self) -> None: ...
    def take(self, control: bool = False, timeout: float = -1.0) -> Request | None: ...
    def counts(self) -> tuple[int, int, int]: ...
    def stop(self) -> None: ...
    def join(self) -> None: ...

SET_FIELD: int
KEEP_FIELDS: int
DROP_FIELDS: int
ID_FIRST: int

class DeclinedError(Exception):
    """The evaluator cannot continue, so Python must run the stages from the start."""

def tests_any_value(filter: Filter) -> bool:
    """Return whether the evaluator can apply a standalone filter to values of any collection."""

def pipeline_shape(
    pipeline: Any,
    values: list[Any],
    places: list[tuple[Any, Any]] | None = None,
) -> bytes | None:
    """Return the shape of a pipeline. Append its parameters to `values`, and the container and the
    key of each to `places`. Return None if it is large or malformed, or has foreign values.
    """

def unshared(copy_other: Callable[[Any, int], Any], value: Any) -> Any:
    """Return a deep copy. `copy_other(value, depth)` copies what is rare or nested deeply."""

def decoded_size(value: Any) -> int:
    """Estimate the memory of a decoded value, in bytes."""

def take_batch(documents: Iterator[Document], most: int) -> list[Document]:
    """Return the next documents of an iterator: at most `most`, and fewer if they are large."""

@final
class Evaluator:
    """One run of a program on documents of a collection. Not thread-safe."""

    def __new__(
        cls,
        collection: CollectionBase,
        code: bytes,
        filters: Iterable[Filter],
        paths: Iterable[bytes],
    ) -> Evaluator: ...
    @property
    def from_columns(self) -> bool: ...
    def group(self, key: list[str] | bool, fields: list[str], operators: bytes) -> None: ...
    def join(
        self, number: int, documents: Iterable[Document], exact: bool = False, most: int = ...
    ) -> bool: ...
    def add(self, documents: list[Document]) -> tuple[int, bool]: ...
    def add_row(self, values: list[bytes]) -> None: ...
    def scan(self, filter: Filter | None, decline: Callable[[list[Document]], None]) -> None: ...
    def groups(self) -> list[dict[str, Any]]: ...
    def reshape(
        self,
        documents: list[Document],
        wanted: frozenset[str] | None,
        replaced: frozenset[str],
        edits: list[tuple[int, Any, int]],
    ) -> tuple[int, list[dict[str, Any]] | None]: ...

def is_queue_call(payload: bytes) -> bool:
    """Return whether the payload of a CALL is that of a queue, and suits a mailbox."""

def collection_time(c: CollectionBase) -> int:
    """Return the time of a collection's engine, in ns since 1970."""

def retry_delay(first: int, attempts: int, seed: int) -> int:
    """Return the backoff after a failed attempt, in ns. `seed` determines the jitter."""

class QueueCalls:
    """The writes of a JobStore, in the core."""

    jobs: Any
    def put(
        self, jobs: Sequence[Sequence[Any]], delay: int, at: int, ttl: int, replace: bool = False
    ) -> bool: ...
    def apply(
        self, event: int, jobs: Sequence[Sequence[Any]], duration: int, backoff: int
    ) -> list[bool]: ...
    def claim_jobs(self, request: Sequence[Any]) -> list[Any] | None:
        """Execute a ClaimRequest as one that is not resent. Return the wire form of a Taken."""

@final
class ReplicaQueue(QueueCalls):
    """The calls of a queue in a replica, for the thread that applies the log."""

    def __init__(self, jobs: CollectionBase, marker: Marker) -> None: ...
    def begin(self, state: dict[str, Any], progress: bytes | None) -> None:
        """Set the marker's fields for the next call, and add its `progress` as the last one.

        A call that was interrupted continues from the progress that it has stored.
        """
    def end(self) -> int:
        """Restore the thread's clock after that call, and return the last time that it used."""
    def may_have_large_jobs(self) -> bool:
        """Return False if it is certain that no held job has a lease document."""
    def renew(self, id: str, token: int, lease: int) -> bool:
        """Apply `_queue_renew`, which only old entries have."""
    def change(
        self, id: str, token: int, fields: Mapping[str, Any] | None, delay: int, ttl: int
    ) -> bool:
        """Apply `_queue_change`, likewise."""
    def may_unblock(self) -> bool:
        """Return False if it is certain that `unblock` would do nothing."""
    def unblock(self) -> None:
        """Unblock each job whose turn has come, at the fixed time and with the current marker."""

def use_old_queue_rules(engine: Engine, old: bool) -> None:
    """Set whether the queues of a replica follow the rules of cluster protocol version 3."""

def queue_call_jobs(payload: bytes) -> int:
    """Return the most jobs of a CALL that a log may carry to a queue, or -1 for any other."""

class QueueStateBase:
    """The attributes of a QueueState that the frequent calls read."""

    jobs: Any
    listeners: Any
    token_range: int
    running_claims: int
    def count_claims(self, change: int) -> None:
        """Add to `running_claims` atomically."""
    def claim_token(self) -> int:
        """Return a random token. If `token_range` is set, it is one of the 2^32 from there on."""

@final
class JobWaiter:
    """One thread's waits for the jobs of a queue."""

    def __new__(cls, collection: CollectionBase) -> JobWaiter: ...
    def wait(self, payload: bytes) -> int:
        """Execute the CALL of a wait, and return its outcome. A signal may end it early."""
    def poll(self, topics: Sequence[str]) -> int:
        """Return the outcome that a wait would have at once."""
    def interrupt(self) -> None:
        """End the current wait and all later ones. Thread-safe."""

@final
class Renewer:
    """Renews the leases of one queue, in the thread that calls `run`."""

    def run(
        self,
        collection: CollectionBase | None = None,
        socket: tuple[Any, TLSFilter | None] | None = None,
        head: bytes = b"",
        timeout: float = 0,
    ) -> list[list[Any]] | None:
        """Renew leases without the GIL: in a collection, or over a native socket with payloads
        that begin with `head`, waiting `timeout` seconds for each reply.

        Return None once the renewer is stopped. Otherwise return the id, token and length of each
        lease that the caller must renew, followed by `finish`. The socket is then unusable.
        """
    def give_up(self) -> tuple[list[tuple[str, int]], list[tuple[str, int]]]:
        """Mark the leases as lost, after `run`. Return the ids and tokens of those that were being
        renewed, and of those whose jobs were freed unsettled. Shared leases are left out.
        """
    def finish(self, held: list[bool] | None) -> None:
        """Report whether each lease was still held, or None to retry soon."""
    def wait_running(self) -> None:
        """Wait until a thread is in `run`, where it needs the GIL no longer."""
    def advance_clock(self, seconds: float) -> None:
        """For tests: advance the clock on which its leases are renewed and expire."""
    def stop(self) -> None: ...

@final
class Scoreboard:
    """The attempts of a worker process, in memory that it shares with its supervisor."""

    def __new__(cls, fd: int, concurrency: int) -> Scoreboard: ...
    def attempts(self, horizon: float | None = None) -> list[tuple[Any, ...]]:
        """Return the fields of each attempt. With `horizon`, return only those whose renewal is
        late, or whose handlers are in the last half and the last such seconds of their time limit.
        """
    def heartbeat(self, next_in: float) -> None:
        """Show that the worker's threads can get the GIL, and promise to do so again."""
    def silence(self) -> float:
        """Return the seconds for which a heartbeat is overdue."""
    def note_renewal(self, position: int, token: int, end: float) -> None:
        """Tell the worker that a lease lasts until a time of steady_clock."""

def kill_group_at_end(fd: int) -> None:
    """Start a thread that kills this process group once a pipe has no writer. It needs no GIL."""

class JobBase:
    """The state of a claimed job."""

    id: str
    topic: str
    body: Any
    priority: int
    attempts: int
    fence: int
    key: str | None
    _lost: bool | None  # None until it is settled, or found to be lost
    _is_enlisted: bool  # whether it has been passed to Transaction.done
    _pid: int  # of the process that has entered its `with` block
    _token: int
    _keep: int
    _length: int
    _time_limit: int  # in ns; 0: none
    _is_running: bool  # whether the handler of a worker is
    def _time_left(self) -> float:
        """Return the seconds until the time limit."""
    def _begin_handler(self, scoreboard: Scoreboard | None) -> None: ...
    def _end_handler(self, has_returned: bool, result: Any) -> bool:
        """Return whether it has exceeded the time limit."""
    def _begin_lease(self, length: int, granted: float) -> None:
        """Begin a lease of `length` ns that was granted at or after a time of steady_clock."""
    def _has_expired(self) -> bool:
        """Return whether a renewal was refused, or the lease or the time limit has passed."""
    def _share_lease(self) -> None:
        """Leave the lease out of `Renewer.give_up`."""
    def _stop_renewal(self) -> None: ...
    def _ended(self, held: bool) -> bool:
        """Record whether it was still held at its settlement, and return that."""
    def _settle(self, event: int, fields: Any, duration: int, backoff: int) -> bool:
        """Apply an event that ends the attempt. Calls `_settlement_failed` with any error."""
    def _result_fields(self, result: Any) -> dict[str, Any]:
        """Return the fields that its completion stores."""

def make_jobs(
    queue: Any, taken: Sequence[Any], token: int, granted: float, renewer: Renewer | None
) -> list[Any]:
    """Return the jobs of a Taken. They have no lease if `granted` is 0."""

def new_token() -> int:
    """Return a random number of 63 bits, which the program's seed does not affect."""

def new_job_id() -> str:
    """Return an id that sorts by the time of its creation. It is cheaper than a ULID."""

class QueueBase:
    """The frequent calls of a Queue on an embedded database."""

    def put(
        self,
        body: Any,
        *,
        topic: str = "default",
        priority: int = 0,
        delay: Any = None,
        at: Any = None,
        id: str | None = None,
        ttl: Any = None,
        key: str | None = None,
        replace: bool = False,
    ) -> Any: ...
    def claim(
        self,
        topics: Any = None,
        *,
        wait: Any = 0,
        lease: Any = None,
        renew: bool = True,
        **unknown: Any,
    ) -> Any: ...
