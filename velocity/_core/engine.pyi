"""The database engine: collections of documents in one directory, or in memory only."""

from collections.abc import Callable, Iterable, Iterator, Mapping, Sequence
from typing import IO, Any, TypeVar, final, overload

from velocity._core.document import Document
from velocity._core.filter import Filter
from velocity._core.foreign import Default, Fields, TimeToLive

T = TypeVar("T")
_Objects = Sequence[Mapping[str, Any]]

AFTER: bytes
"""Behind a key in an index, it lies behind all entries that begin with the key."""

@final
class CASResult:
    """What a compare-and-swap came to."""
    @property
    def success(self) -> bool: ...
    @property
    def version(self) -> int: ...
    @property
    def current_value(self) -> dict[str, Any] | None: ...
    def __bool__(self) -> bool: ...

def cas_result_of(success: bool, version: int, value: dict[str, Any] | None) -> CASResult:
    """A CASResult of these."""

def make_directory(path: str) -> None:
    """With its parents, each durable; one that exists is fine. Raises StorageError."""

class Engine:
    """One open database. All methods may be called from any thread.

    data_dir: None for memory-only. bounded: memory only caches `cache_size` bytes. max_memory:
    bytes, 0 for no limit. of: another handle of an open engine, which closes with the last one.
    read_only: the handle refuses writes; without `of`, no file is written either.
    """

    default: Callable[[Any], Any] | None  # makes values of ours of others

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
    ) -> None: ...
    @property
    def root(self) -> Engine: ...
    @property
    def handles(self) -> int:
        """How many handles of the root are open."""
    @property
    def read_only(self) -> bool: ...
    @property
    def closed(self) -> bool: ...
    @property
    def reads_may_wait(self) -> bool: ...
    @property
    def writes_may_wait(self) -> bool: ...
    @property
    def directory(self) -> str: ...
    def close(self) -> None: ...
    def create_collection(self, name: str, level: int, metadata: bytes = b"") -> bool: ...
    def drop_collection(self, name: str) -> bool: ...
    def list_collections(self) -> list[str]: ...
    def metadata(self, collection: CollectionBase) -> bytes: ...
    def set_metadata(self, collection: CollectionBase, metadata: bytes) -> None:
        """Keep bytes with a collection, which the core never looks into, at most 1 MiB.

        Durable when it returns, after every earlier write; on failure the old ones are kept.
        """
    def apply(
        self,
        ops: Iterable[tuple[str, Any, str | None, Fields | None, TimeToLive | None, int | None]],
    ) -> list[int]:
        """Apply a batch, all or nothing; returns per op the new version.

        Each op: (kind, collection, id, fields, ttl in seconds or None, expected stamp or None).
        kinds: "insert" (must be absent), "put", "replace" (must be present), "update" (merge, must
        be present; keeps the expiry unless ttl is given), "rewrite" (as "replace", but keeps the
        expiry), "restore" (as "put", but ttl is the time at which it expires, in ns since 1970; 0:
        never), "merge" (as another database has it, whatever the schema says; ttl: its version,
        when it was created, when it expires), "delete" (absent is fine; returns 1 when there was
        one, else 0), "check" (writes nothing, returns 0), "unchanged" (id None; the expected stamp
        is the change_count; returns 0), "unwritten" (the same, but ignores expiry and eviction).
        "update_if_present", and likewise rewrite, replace, delete: skipped (0) if it is gone.
        Expected stamp: the document's `_stamp`, 0 for "must be absent". Later ops see the effects
        of earlier ones; expected stamps are compared with the state before the batch.
        Raises NotFoundError, DuplicateKeyError, ConflictError (an expected stamp or change_count
        differs), SchemaError, MemoryLimitError, StorageError; nothing is changed then.
        """
    def apply_sequenced(self, ops: Iterable[tuple[Any, ...]]) -> int:
        """The same, but it returns the batch's sequence; without a log 0."""
    def flush(self) -> None: ...
    def compact(self) -> int: ...
    def stats(self) -> dict[str, Any]: ...
    def health(self) -> dict[str, str]: ...

class CollectionBase:
    """The hot half of a Collection: every call goes straight to the core."""
    def __init__(self, engine: Engine, name: str) -> None:
        """Raises NotFoundError when the engine has no such collection."""
    _moved: Any  # in a fork of an owner that shares: the handle in its place
    _intercepts: bool
    @property
    def _engine(self) -> Engine: ...
    @property
    def name(self) -> str: ...
    @property
    def level(self) -> int: ...
    @property
    def _stale(self) -> bool: ...
    @property
    def _number(self) -> int: ...
    @property
    def change_count(self) -> int: ...
    @property
    def _ready(self) -> bool: ...
    def _set_ready(self) -> None: ...
    def _successor(self) -> Any: ...
    @overload
    def get(self, id: str, default: None = None, *, consistency: Any = None) -> Document | None: ...
    @overload
    def get(self, id: str, default: T, *, consistency: Any = None) -> Document | T: ...
    def get_many(self, ids: Iterable[str], *, consistency: Any = None) -> list[Document | None]: ...
    def insert(
        self,
        id: str | Document,
        fields: Fields | None = None,
        *,
        ttl: TimeToLive | None = None,
        consistency: Any = None,
    ) -> int: ...
    def put(
        self,
        id: str | Document,
        fields: Fields | None = None,
        *,
        ttl: TimeToLive | None = None,
        consistency: Any = None,
    ) -> int: ...
    def update(
        self,
        id: str,
        fields: Fields | _Objects,
        *,
        ttl: TimeToLive | None = None,
        array_filters: _Objects | None = None,
        consistency: Any = None,
    ) -> int: ...
    def replace(
        self,
        id: str | Document,
        fields: Fields | None = None,
        *,
        ttl: TimeToLive | None = None,
        consistency: Any = None,
    ) -> int: ...
    def delete(self, id: str, *, consistency: Any = None) -> bool: ...
    def insert_many(
        self, pairs: Iterable[Any], *, ttl: TimeToLive | None = None, consistency: Any = None
    ) -> int: ...
    def put_many(
        self, pairs: Iterable[Any], *, ttl: TimeToLive | None = None, consistency: Any = None
    ) -> int: ...
    def delete_many(self, ids: Iterable[str], *, consistency: Any = None) -> int: ...
    def compare_and_swap(
        self,
        id: Any,
        expected: Fields | None = None,
        value: Fields | None = None,
        expected_version: int | None = None,
        replace: bool = False,
        ttl: TimeToLive | None = None,
        consistency: Any = None,
    ) -> CASResult: ...
    def _ids(self, low: bytes = b"", high: bytes | None = None) -> list[str]: ...
    def _filter(self, spec: Mapping[str, Any]) -> Filter: ...
    def _count_filter(self, filter: Filter | Mapping[str, Any]) -> int: ...
    def __len__(self) -> int: ...
    def __contains__(self, id: object) -> bool: ...
    def __getitem__(self, id: str) -> Document: ...
    def __setitem__(self, id: str, fields: Fields) -> None: ...
    def __delitem__(self, id: str) -> None: ...

@final
class Scan(Iterator[Any]):
    """An iterator over the documents of a range, or over their ids alone.

    low, high: the range in UTF-8, without high. limit: the maximum number. Threads may share a
    scan: each document goes to one of them.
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
    def next_nowait(self) -> Any: ...

@final
class ColumnBytes:
    """Memory of a column, which arrays are laid over: it has the buffer interface."""

@final
class ColumnData:
    """One column as column.h describes it, its memory included."""
    @property
    def name(self) -> str: ...
    @property
    def met(self) -> int:
        """The types of all rows, or'ed."""
    @property
    def longest(self) -> int:
        """Characters of the longest string; 2**32 - 1: no fixed width holds the strings."""
    @property
    def count(self) -> int: ...
    @property
    def types(self) -> ColumnBytes: ...
    @property
    def values(self) -> ColumnBytes: ...
    @property
    def text(self) -> ColumnBytes: ...
    def objects(self) -> list[Any]: ...
    def characters(self, width: int) -> ColumnBytes: ...

class ColumnsBase(CollectionBase):
    """Collection, with what arrays are made of."""
    def _columns(
        self,
        paths: Iterable[str | None] | None,
        filter: Filter | Mapping[str, Any] | None = None,
    ) -> list[ColumnData]: ...
    def _forget_columns(self) -> None: ...

@final
class QueryResult:
    """Documents that a query found, in order.

    documents: at most `limit`. has_more: others follow. total: how many match, counted when you
    first ask (in asyncio, await count instead). Writes since then may have changed it.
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
    def documents(self) -> list[Document]: ...
    @property
    def has_more(self) -> bool: ...
    @property
    def total(self) -> int: ...
    @property
    def staleness(self) -> float: ...
    def _set_staleness(self, seconds: float) -> None: ...
    def _repr_html_(self) -> str: ...
    def __iter__(self) -> Iterator[Document]: ...
    def __len__(self) -> int: ...
    def __getitem__(self, place: Any) -> Any: ...

COUNTING: str  # in place of a sort, in the shapes of what is counted
MERGED_MAX: int  # ranges of an index that are read together
SOURCES_MAX: int  # indexes of a plan that is kept

def walk_budget(rival: int) -> int: ...

class IndexGone(Exception):
    """A plan does not fit any more: its index was dropped, or it is for other values."""

class QueryExecutor(ColumnsBase):
    """Collection, with what runs plans that py/plan.py has made."""
    def _scan_filter(
        self, filter: Filter | Mapping[str, Any], limit: int | None = None, skip: int = 0
    ) -> list[Document]: ...
    def _group(
        self,
        filter: Mapping[str, Any] | None,
        key: str | dict[str, str] | None,
        paths: list[str],
        fields: list[tuple[str, str, int, Any]],
    ) -> list[dict[str, Any]] | None: ...
    def _run(
        self,
        plan: Any,
        filter: Filter | None,
        order: Any,
        skip: int,
        limit: int | None,
        budget: int = 0,
    ) -> tuple[list[Document] | None, int, int]: ...
    def _count_plan(self, plan: Any, filter: Filter | None) -> int:
        """How many documents a plan finds. Raises IndexGone."""
    def _count_ranges(self, plan: Any) -> int | None:
        """The same of one whose ranges say all, without looking at documents; None: some have
        expired, so that they must be looked at."""
    def _matches(self, document: Document, filter: Filter) -> bool: ...
    def _sort_documents(self, documents: list[Document], order: Any) -> list[Document]: ...
    def _with_fields(self, document: Document, fields: Mapping[str, Any]) -> Document: ...

class QueryBase(QueryExecutor):
    """Collection, with what py/queries.py is built on.

    find, find_one and find_one_and_update answer queries of a shape whose plan is kept
    (_cache_plan) by themselves; others go to _find, _find_first and _claim.
    """

    @property
    def _usable(self) -> dict[None, Any]:
        """Of None: (version of the indexes, what plans may use)."""
    def count(self, filter: Mapping[str, Any] | None = None, *, consistency: Any = None) -> int: ...
    def _count_cached(self, filter: Mapping[str, Any], monitored: bool = False) -> int | None:
        """How many documents match, by a kept plan; None: there is none."""
    def find(
        self,
        filter: Mapping[str, Any] | None = None,
        sort: Any = None,
        limit: int | None = None,
        offset: int = 0,
        fields: Iterable[str] | None = None,
        *,
        consistency: Any = None,
    ) -> QueryResult: ...
    def find_one(
        self,
        filter: Mapping[str, Any] | None = None,
        sort: Any = None,
        *,
        fields: Iterable[str] | None = None,
        consistency: Any = None,
    ) -> Document | None: ...
    def find_one_and_update(
        self,
        filter: Mapping[str, Any] | None,
        update: Mapping[str, Any] | _Objects,
        sort: Any = None,
        upsert: bool = False,
        return_new: bool = True,
        *,
        fields: Iterable[str] | None = None,
        ttl: TimeToLive | None = None,
        array_filters: _Objects | None = None,
        consistency: Any = None,
    ) -> Document | None: ...
    def _claim_nowait(
        self,
        filter: Mapping[str, Any] | None,
        update: Mapping[str, Any] | _Objects,
        sort: Any = None,
        upsert: bool = False,
        return_new: bool = True,
        *,
        fields: Iterable[str] | None = None,
        ttl: TimeToLive | None = None,
        array_filters: _Objects | None = None,
        consistency: Any = None,
    ) -> Document | None: ...
    def _shape(self, filter: Any, sort: Any, all: bool = False) -> Any:
        """What a filter and a sort look like without the filter's values, for _cache_plan; None:
        too special for a plan to be kept. all: there is no limit."""
    def _cache_plan(
        self, kept: Any, plan: Any, version: int, examined: int, wanted: int | None
    ) -> None:
        """Answer queries of a shape (kept: what _shape gave) by this plan (py/kept_plan.py) from
        now on."""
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

def as_pair(pair: Any) -> tuple[str, Fields]:
    """An item of put_many as (id, fields). Raises SchemaError."""

def simple_update_fields(document: Document, update: Any) -> dict[str, Any] | None:
    """The fields that $set and $inc give a document; None: there is more to the update, or
    something wrong with it."""

@final
class ChangeReader(Iterator[Any]):
    """A place in a collection's changes, an iterator of those read. One thread at a time reads.

    Begins after operation `position` of batch `since` (None: after all of it), or with what is
    acknowledged from now on. filter: only changes after which the document matches, and removals.
    make: called with a change's (kind, id, document, version, sequence, position), gives what comes
    in place of this tuple, or None to leave it out. passed: sequences whose changes are left out.
    Raises HistoryLostError, QueryError for the filter.
    """

    def __init__(
        self,
        collection: CollectionBase,
        since: int | None = None,
        position: int | None = None,
        filter: Mapping[str, Any] | None = None,
        make: Callable[[str, str, Document | None, int, int, int], object] | None = None,
        passed: set[int] | None = None,
    ) -> None: ...
    @property
    def sequence(self) -> int: ...
    def __next__(self) -> Any: ...
    def read(self) -> bool:
        """Have changes to iterate over, without waiting; False: there is nothing new. An interrupt
        loses none. Raises HistoryLostError when what comes next is no longer kept."""
    def wait(self, sequence: int, seconds: float) -> bool: ...
    def stop(self) -> None: ...

@final
class HistoryPin:
    """Keeps every owner of a directory from compacting away the changes after a sequence."""

    def __init__(self, directory: str) -> None: ...
    def move(self, sequence: int) -> None: ...
    def close(self) -> None: ...

_Compiled = tuple[bool, list[tuple[Any, ...]]]

def set_fixed_time(ns: int) -> None:
    """The time is this, ns since 1970, for what this thread does; 0: the time of day again."""

def has_expired(engine: Engine) -> bool:
    """Whether documents are there that an entry should remove."""

def remove_expired(engine: Engine) -> None:
    """Remove what has expired at the time that the clock shows."""

@final
class Marker:
    """A document that every batch of an engine stores as well, while it is set."""
    def __init__(self, collection: CollectionBase, id: str) -> None: ...
    def set(self, fields: dict[str, Any] | None) -> None: ...

class BatchApplier:
    """Executes calls of an entry that write one document each, up to one that is something else."""
    def __init__(
        self,
        marker: Marker,
        methods: Mapping[str, Any],
        handles: Mapping[str, Any],
        read: Callable[[bytes], Any],
        failed: Callable[[Exception], Any],
    ) -> None: ...
    def run(self, calls: Sequence[bytes], state: dict[str, Any], replies: list[Any]) -> None: ...

def put_rows(
    c: CollectionBase, stream: object, id_field: str, keep_id: bool, east_us: int | None
) -> int: ...
def set_schema(collection: CollectionBase, schema: _Compiled | None) -> None:
    """Put a collection's writes under a schema without looking at what is there.

    schema: (strict, [(name, type number, required, default or nothing)]), None: none.
    """

def evolve_schema(
    collection: CollectionBase,
    schema: _Compiled | None,
    indexes: Iterable[str],
    store: Callable[[], object],
) -> list[tuple[str, str]] | None: ...
def fill_documents(collection: CollectionBase) -> int: ...
def validated_fields(
    collection: CollectionBase, id: Any, fields: Any, fill: bool
) -> Mapping[str, Any]: ...
def verify_directory(path: str) -> tuple[int, list[str]]: ...
def fault_set(
    point: str, after: int, sys_errno: int, once: bool = False, short: bool = False
) -> None:
    """Tests: make a system call of this engine fail; fileio.h has the points."""

def hash_mask_set(mask: int) -> None:
    """Tests: engines opened from now on know only these bits of the hashes of ids."""

def clock_shift(seconds: int) -> None:
    """Tests: have engines believe that it is that much later."""

def fault_clear() -> None:
    """Tests: let system calls work again."""

def file_watch(watcher: Callable[[str, str, str | None, bool, int], object] | None) -> None:
    """Tests: call watcher(point, path, to, done, sys_errno) before and after each call on files.

    It runs on the calling thread, which may hold locks of the engine. None: no more.
    """

def segment_size_set(size_min: int) -> None:
    """Tests: segments of every log of the process may be this small; 0: as usual."""

def write_buffer_size_set(size: int) -> None:
    """Tests: a run is written for so many bytes of changes in indexes; 0: as usual."""

@final
class Index:
    """One index of a collection. It may be dropped meanwhile: then calls raise NotFoundError."""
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
        """The fields at which some document may have a list: bit i for field i. Above bit 31, how
        often they have changed."""
    @property
    def entries(self) -> int: ...
    @property
    def memory(self) -> int: ...
    def key(self, values: Iterable[Any]) -> bytes:
        """The beginning that all entries of these leading values share. With nine bytes of FF
        behind it, it lies behind them all."""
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
def monitored_query(c: CollectionBase, name: str, call: Any, what: Any, *more: Any) -> Any: ...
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
def find_index(collection: CollectionBase, name: str) -> Index | None: ...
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
    """find_one_and_update of one filter, sort and set of fields, for who asks again and again."""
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

def write_backup(
    engine: Engine,
    fd: int,
    path: str,
    before: dict[str, Any] | None = None,
    progress: Callable[[int], object] | None = None,
) -> dict[str, Any] | None:
    """Write everything to an open file, pipe or socket; what the backup says of itself.

    before: the summary of an earlier backup, with the ids of its `collections`. path: for errors.
    progress: called with the count of documents so far. None: writers were so much quicker that it
    must be written anew. Raises BackupError when `before` is of another database.
    """

def pack_documents(documents: list[Document]) -> tuple[bytes, bytes] | None:
    """Names and records of documents that were read in one collection; None: they are others."""

def unpack_documents(names: bytes, records: bytes) -> list[Document]:
    """The documents again. Raises ValueError for what pack_documents does not give."""

def coalesce_changes(changes: Iterable[Any], found: dict[str, Document]) -> tuple[int, int, int]:
    """Keep the last document of each id; how many more, their bytes, and the last one's stamp."""

def pack_writes(documents: list[Any], node: str) -> bytes | None:
    """The writes that have made documents on a node, as a list of a message; None: encode them."""

@final
class LastWriteWinsBatch:
    """A batch of those eventual writes that are newer than what is there: see write_codec.pxi."""

    newest: int
    def __init__(self, collection: Any, notes: Any, writes: list[bytes], wins: Any, read: Any): ...
    def apply(self) -> int: ...

@final
class BackupReader:
    """A backup in an open file. Raises CorruptionError when it is none, or damaged."""
    def __init__(self, file: IO[bytes], path: str) -> None: ...
    @property
    def summary(self) -> dict[str, Any]:
        """What the backup says of itself: database, id, before (the id of the one that it goes on
        from), since, sequence, made, whole, records, documents."""
    def collections(self) -> list[tuple[int, str, int, bytes]]:
        """Number, name, level and metadata of each."""
    def check(self, progress: Callable[[int], object] | None = None) -> int:
        """Read and check everything. Returns how many records there are."""
    def load_names(self, collections: dict[int, CollectionBase]) -> None:
        """Give the field names in this backup to those of the collections that have none yet."""
    def load(
        self,
        engine: Engine,
        collections: dict[int, CollectionBase],
        progress: Callable[[int], object] | None = None,
    ) -> None:
        """Apply everything to a database in which nobody writes. collections: by their numbers in
        the backup, those that take the documents; others are left out."""

def salvage(
    directory: str, fd: int, path: str, progress: Callable[[int], object] | None = None
) -> tuple[dict[str, Any], list[tuple[str, int, int, str | None, str | None]]]:
    """Write what can be read of a damaged directory to a file, as a backup. Returns what it says of
    itself, and what is lost: (file, first byte, end, collection, id); end 0: the whole file."""

AGAIN: object  # what FastPathCall.answer gives when the call has to be sent once more
ENDED: object  # what an exchange gives when the server has not looked at the call
WAITING: object  # and when the answer is still to come

MAILBOX_PAYLOAD_MAX: int  # bytes of a payload that goes by a mailbox

class Mailbox:
    """Memory that a client shares with its server, for one call at a time."""

    count: int  # of the requests so far
    waits: bool  # an answer is still to come
    def __init__(self, memory: int, fd: int, silence: float) -> None: ...
    def ask(self, request: int, call: FastPathCall, still_there: Callable[[], object]) -> Any: ...
    def exchange(self, request: int, kind: int, payload: bytes) -> Any: ...

class FastPathCall:
    """A call that a server's core answers: what to send, and what the answer means."""

    kind: int  # of the frame
    payload: bytes
    def answer(self, payload: bytes | bytearray | memoryview) -> Any: ...

class RemoteNames:
    """What a client knows of a collection of one server; begins calls as the collection takes."""

    name: str
    number: int
    default: Default | None
    def __init__(self, name: str, number: int, default: Default | None = None) -> None: ...
    get: Callable[..., FastPathCall]
    get_many: Callable[..., FastPathCall]
    insert: Callable[..., FastPathCall]
    put: Callable[..., FastPathCall]
    replace: Callable[..., FastPathCall]
    update: Callable[..., FastPathCall]
    delete: Callable[..., FastPathCall]
    insert_many: Callable[..., FastPathCall]
    put_many: Callable[..., FastPathCall]
    delete_many: Callable[..., FastPathCall]
    compare_and_swap: Callable[..., FastPathCall]

class ConnectionState:
    """The core's part of a client's connection."""

    request: int  # id of the latest request
    def next_request(self) -> int: ...

def has_input(fd: int) -> bool: ...
def exchange(connection: Any, call: FastPathCall) -> Any: ...

class FastPathClient:
    """Makes the calls of one collection that a server's core answers: quickly, or by `call`."""

    backend: Any
    known: tuple[bytes, RemoteNames] | None  # the instance of the server that was asked last
    def ask(self, verb: str, args: tuple[Any, ...], kwargs: dict[str, Any]) -> Any: ...

class FastPathHandler:
    """FastPathHandler hot calls for an open database, and raises what its own methods would."""
    def __init__(self, engine: Engine) -> None: ...
    def answer(self, kind: int, payload: bytes) -> bytes: ...

class Request:
    """A request that Python answers, once. kind 0: its connection has ended."""

    kind: int
    request: int
    connection: int
    payload: bytes
    def begin(self) -> None:
        """Work on it in this thread from here on."""
    def answer(self, kind: int, payload: bytes) -> None: ...

MARK_SIZE: int
MARK_SLOTS: int

def read_mark(data: bytes) -> tuple[int, int, int, bool]: ...
def recovered_sequence(engine: Engine) -> int:
    """The last one that was in the log when the database was opened."""

class SocketServer:
    """Serves on listening sockets, whose descriptors it owns from then on."""

    behind: bool
    stopped: bool
    def __init__(
        self,
        handler: FastPathHandler,
        sockets: list[int],
        refusals: tuple[bytes, ...],
        stall_timeout: float = 60.0,
        marks: memoryview | None = None,
    ) -> None: ...
    def register_thread(self) -> None: ...
    def take(self, control: bool = False, timeout: float = -1.0) -> Request | None: ...
    def counts(self) -> tuple[int, int, int]: ...
    def stop(self) -> None: ...
    def join(self) -> None: ...
