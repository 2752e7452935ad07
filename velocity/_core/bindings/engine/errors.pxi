# Conversion of the core's statuses to exceptions. Included by engine.pyx.

from velocity._core.limits cimport (
    VEL_E_STOPPED, check_entry, check_fit, check_growth, check_held, check_limits, limits_attach,
    limits_current, limits_fit, raise_stopped, vel_growth,
)
from velocity._core.limits cimport (
    COPIED_ATTACHED_MAX, checked_copy, copied_bytes, enter_budget, leave_budget, offer_gil,
    offer_gil_at,
)
from velocity._core.limits import LongList, budget, checked, within

cdef extern from "python/pyinterrupt.h":
    enum: WATCHED_MIN
    int pyinterrupt_init() except -1
    void watch_interrupts(uint64_t documents)
    int check_interrupts() except -1

cdef extern from "db/engine.h":
    enum: ESTALE
    bint engine_is_superseded(const vel_engine *e)

DEF DOCUMENT_SIZE = 128  # bytes that a Document in a result needs in addition to its record
DEF STRING_SIZE = 64     # likewise, a str in a list in addition to its characters

limits_attach()
pyinterrupt_init()


cdef object text_of(const char *bytes):
    return bytes.decode("utf-8", "replace")


cdef object error_location(vel_error *error):
    return f"{text_of(error.path)}: " if error.path[0] else ""


cdef int raise_status(vel_engine *e, vel_status status, vel_error *error) except -1:
    """Raise the exception for a negative status. Reads *error only for statuses that set it."""
    if status == VEL_E_PYTHON:
        return -1
    if <int>status == VEL_E_STOPPED:
        raise_stopped()
    if status == VEL_E_NOMEM:
        raise MemoryError("out of memory")
    if status == VEL_E_MEMORY_LIMIT and e != NULL and not e.options.max_memory:
        raise MemoryLimitError(
            "the documents and indexes of a database can use at most 128 GiB of memory",
            effect=NOTHING_CHANGED,
            remedy="The hybrid and persistent storage modes keep less data in memory")
    if status == VEL_E_MEMORY_LIMIT and e != NULL and engine_is_cache(e):
        raise MemoryLimitError(
            f"the write is too large for max_memory ({e.options.max_memory} bytes): a document or "
            "batch can use at most half of it", effect=NOTHING_CHANGED,
            remedy="Increase max_memory")
    if status == VEL_E_MEMORY_LIMIT:
        raise MemoryLimitError(
            f"the operation would exceed max_memory ({e.options.max_memory if e != NULL else 0} "
            "bytes)", effect=NOTHING_CHANGED, remedy="Delete documents or increase max_memory")
    if status == VEL_E_IO or status == VEL_E_FAILED or status == VEL_E_FULL:
        raise StorageError(error.sys_errno, f"{error_location(error)}{text_of(error.what)}")
    if status == VEL_E_CORRUPT:
        path = text_of(error.path)
        location = f"{path} offset {error.offset}: " if path else ""
        if not path and e != NULL and e.options.data_dir != NULL:  # no single file is at fault
            path = text_of(e.options.data_dir)
            location = f"{path}: "
        raise CorruptionError(location + text_of(error.what), path, error.offset)
    if status == VEL_E_LOCKED and e != NULL and engine_is_superseded(e):
        raise StorageError(
            ESTALE, f"{text_of(e.options.data_dir)}: this process no longer owns the data "
            "directory, because another process has taken over. Close and reopen the database")
    if status == VEL_E_LOCKED:
        raise locked_error(f"{error_location(error)}{text_of(error.what)}", error.offset or None)
    if status == VEL_E_CLOSED:
        raise database_closed()
    if status == VEL_E_REVOKED:
        raise snapshot_revoked(text_of(error.what))
    if status == VEL_E_READ_ONLY and e != NULL and e.options.replica:
        raise ReadOnlyError("cannot write: only the Raft log changes the replica of a cluster node")
    if status == VEL_E_READ_ONLY:
        raise ReadOnlyError("cannot write: the database was opened with read_only=True")
    if status == VEL_E_INVALID:
        raise ConfigError(f"{error_location(error)}{text_of(error.what)}")
    if status == VEL_E_UNIQUE:
        raise_conflict(error)
    raise SchemaError(text_of(error.what))


cdef object locked_error(str problem, object pid):
    """Return the error for a directory that another process has locked."""
    processes = sys.modules.get("multiprocessing.process")
    if processes is not None and getattr(processes.current_process(), "_inheriting", False):
        return DatabaseLockedError(
            problem, pid, code="opened_on_import",
            remedy="Open the database inside a function or under `if __name__ == \"__main__\":`, "
                   "because multiprocessing imports the main module in every process it starts")
    return DatabaseLockedError(
        problem, pid,
        remedy="Use share=True in every process, or read_only=True to read without the lock. "
               f"{HANDLES_KEEP_OPEN}")


cdef extern from "python/pycodec.h":
    int body_try_encode "body_encode"(object fields, vel_names *names, vel_buffer *out)


cdef inline int document_encode(CollectionBase c, object id, object fields,
                                vel_buffer *out) except -1:
    """Like body_encode, but errors identify the document. `fields` may be a Document."""
    if type(fields) is Document:
        fields = document_fields(<Document>fields)
    if body_try_encode(fields, c.c.names, out) < 0:
        default = c._engine.default if c._waiting is None else c._inline_default
        return encode_foreign(c.c.names, c._name, default, id, fields, out)
    return 0


cdef int encode_foreign(vel_names *names, const char *collection, object default, object id,
                        object fields, vel_buffer *out) except -1:
    """Convert foreign values and retry a failed encoding. Requires: an exception is set."""
    try:
        reraise()
    except SchemaError as error:
        converted = plain(fields, default)
        if converted is fields:
            raise_unstorable(collection, id, error)
    if body_try_encode(converted, names, out) < 0:
        try:
            reraise()
        except SchemaError as error:
            raise_unstorable(collection, id, error)
    return 0


cdef int raise_unstorable(const char *collection, object id, object error) except -1:
    raise SchemaError(f"collection {text_of(collection)!r}, document {id!r}: {error}") from None


cdef int raise_unusable(vel_engine *e) except -1:
    """Raise if the engine is closed or was inherited through a fork."""
    cdef vel_status status = engine_usable(e)
    if status == VEL_E_CLOSED:
        raise database_closed()
    if status == VEL_E_LOCKED:
        raise DatabaseLockedError(
            f"the database was opened by process {e.pid} before this process was forked", e.pid,
            code="opened_before_fork", remedy="Open it after the fork")
    return 0
