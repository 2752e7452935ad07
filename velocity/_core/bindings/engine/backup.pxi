# Writing, reading and salvaging backups (backup/). Included by engine.pyx.

cdef extern from "backup/backup.h" nogil:
    ctypedef vel_status (*backup_progress)(void *context, uint64_t records) noexcept
    ctypedef vel_status (*backup_sink)(void *context, const uint8_t *bytes, size_t size) noexcept
    ctypedef struct backup_header:
        uint8_t database[16]
        uint8_t id[16]
        uint8_t before[16]
        uint64_t since
        int64_t made
        int extent
    enum:
        BACKUP_FULL
    ctypedef struct backup_end:
        uint64_t sequence, records, documents, collections, address
    ctypedef struct backup_out:
        int fd
        const char *path
        vel_error *error
        backup_progress progress
        void *context
        backup_header header
        backup_end end
    ctypedef struct vel_backup:
        backup_out out
    ctypedef struct backup_base:
        uint8_t id[16]
        uint64_t sequence, address
        const uint32_t *collections
        size_t collection_count
    vel_status backup_open(vel_backup *b, vel_engine *e, const backup_base *base, vel_error *error)
    vel_status backup_write(vel_backup *b, int fd, const char *path, backup_progress progress,
                            void *context, vel_error *error)
    vel_status backup_stream(vel_backup *b, bint follows_feed, backup_sink sink, void *context,
                             vel_error *error)
    void backup_close(vel_backup *b)
    void backup_out_close(backup_out *o)
    ctypedef struct backup_block:
        const uint8_t *payload
        uint32_t size, collection, count
        uint8_t kind
    ctypedef struct backup_collection:
        const uint8_t *name
        const uint8_t *metadata
        uint32_t name_size, metadata_size
        uint8_t level
    enum:
        BACKUP_NAMES
        BACKUP_RECORDS
        BACKUP_COLLECTION
        BACKUP_END
    void backup_collection_read(const backup_block *b, backup_collection *out)

cdef extern from "backup/backup_load.h" nogil:
    ctypedef struct backup_reader:
        backup_header header
        backup_end end
    ctypedef struct backup_target:
        uint32_t id
        vel_collection *to
        bint has_names
    vel_status backup_read_open(backup_reader *r, int fd, const char *path, vel_error *error)
    vel_status backup_read_next(backup_reader *r, backup_block *out, vel_error *error)
    vel_status backup_read_check(const backup_reader *r, const backup_block *b, uint32_t names,
                                 vel_error *error)
    vel_status backup_load_names(const backup_reader *r, const backup_block *b, vel_collection *c,
                                 vel_error *error)
    vel_status backup_stream_open(backup_reader *r, const char *path, const uint8_t *bytes,
                                  size_t size, vel_error *error)
    vel_status backup_stream_next(backup_reader *r, const uint8_t *bytes, size_t size,
                                  backup_block *out, vel_error *error)
    vel_status backup_load_block(backup_reader *r, vel_engine *e, vel_collection *c,
                                 const backup_block *b, vel_error *error)
    void backup_read_first(backup_reader *r)
    void backup_read_catalog(backup_reader *r)
    void backup_read_close(backup_reader *r)
    vel_status backup_load(backup_reader *r, vel_engine *e, const backup_target *targets,
                           size_t count, backup_progress progress, void *context, vel_error *error)

DEF PROGRESS_INTERVAL = 100000000  # ns


cdef struct progress_state:
    int64_t next    # time of the next report, on the monotonic clock
    void *state     # a list: the progress callback or None, then any exception it raised


cdef vel_status report_progress_attached(progress_state *t, uint64_t records) noexcept with gil:
    cdef list state = <list>t.state
    try:
        PyErr_CheckSignals()
        if state[0] is not None:
            state[0](records)
    except BaseException as error:
        state.append(error)
        return VEL_E_PYTHON
    return VEL_OK


cdef vel_status report_progress(void *context, uint64_t records) noexcept nogil:
    """A backup_progress callback. Calls the Python callback at most ten times per second."""
    cdef progress_state *t = <progress_state *>context
    if clock_monotonic_ns() < t.next:
        return VEL_OK
    t.next = clock_monotonic_ns() + PROGRESS_INTERVAL
    return report_progress_attached(t, records)


cdef int raise_progress_error(Engine engine, vel_status status, list state,
                              vel_error *error) except -1:
    """Raise the callback's exception, if any, or else the error for a nonzero status."""
    if len(state) > 1:
        raise state[1]
    if status:
        raise_status(engine.e if engine is not None else NULL, status, error)
    return 0


cdef dict header_dict(const backup_header *h, const backup_end *end):
    return {
        "database": h.database[:16], "id": h.id[:16], "before": h.before[:16],
        "since": h.since, "made": h.made, "whole": h.extent == BACKUP_FULL,
        "sequence": end.sequence, "records": end.records, "documents": end.documents,
        "address": end.address,
    }


def write_backup(Engine engine not None, int fd, path, before=None, progress=None):
    """Write a backup to an open file, pipe or socket and return its summary.

    `before` is the summary of the base backup, for an incremental one. `path` is used in error
    messages. `progress` is called with the number of documents so far. Returns None if writers
    outran the backup, which must then be restarted.
    """
    cdef vel_backup b
    cdef vel_error error
    cdef vel_status status
    cdef backup_base base
    cdef bytes collections
    cdef bint incremental = before is not None
    cdef list state = [progress]
    cdef progress_state t
    cdef bytes name = os.fsencode(path)
    cdef const char *where = name
    engine._check()
    if incremental and before["database"] != <bytes>engine.e.uuid[:16]:
        raise BackupError("since is a backup of another database. Make a full backup")
    memset(&error, 0, sizeof(error))
    memset(&base, 0, sizeof(base))
    t.next, t.state = 0, <void *>state
    if incremental:
        if not isinstance(before["id"], bytes) or len(before["id"]) != sizeof(base.id):
            raise BackupError("the id of a backup must be 16 bytes")
        memcpy(base.id, <const char *><bytes>before["id"], sizeof(base.id))
        base.sequence, base.address = before["sequence"], before["address"]
        collections = b"".join([n.to_bytes(4, "little") for n in sorted(before["collections"])])
        base.collections = <const uint32_t *><const char *>collections
        base.collection_count = len(collections) // sizeof(uint32_t)
    with nogil:
        reports_capture()
        status = backup_open(&b, engine.e, &base if incremental else NULL, &error)
    try:
        log_reports()
        if not status:
            with nogil:
                status = backup_write(&b, fd, where, report_progress, &t, &error)
        summary = header_dict(&b.out.header, &b.out.end)
    finally:
        backup_close(&b)
    if status == VEL_NOT_FOUND:
        return None
    raise_progress_error(engine, status, state, &error)
    return summary


cdef tuple declared_collection(const backup_block *b):
    cdef backup_collection c
    backup_collection_read(b, &c)
    return b.collection, c.name[:c.name_size].decode(), c.level, c.metadata[:c.metadata_size]


cdef class BackupReader:
    """Reads the summary and the contents of a backup file."""

    cdef backup_reader r
    cdef object _file
    cdef bytes _path
    cdef readonly dict summary

    def __cinit__(self, file, path):
        cdef vel_error error
        cdef vel_status status
        cdef int fd = file.fileno()
        self._file, self._path = file, os.fsencode(path)
        cdef const char *where = self._path
        with nogil:
            status = backup_read_open(&self.r, fd, where, &error)
        if status:
            raise_status(NULL, status, &error)
        self.summary = header_dict(&self.r.header, &self.r.end)

    def __dealloc__(self):
        backup_read_close(&self.r)

    def collections(self):
        """Return (id, name, level, metadata) for each collection."""
        cdef vel_error error
        cdef vel_status status = VEL_OK
        cdef backup_block b
        found = []
        backup_read_catalog(&self.r)
        while not status:
            with nogil:
                status = backup_read_next(&self.r, &b, &error)
            if not status and b.kind == BACKUP_COLLECTION:
                found.append(declared_collection(&b))
        if status != VEL_END:
            raise_status(NULL, status, &error)
        return found

    def check(self, progress=None):
        """Read and verify the entire file. Return the number of records."""
        cdef vel_error error
        cdef vel_status status
        cdef backup_block b
        cdef list state = [progress]
        cdef progress_state t
        cdef uint64_t records = 0
        t.next, t.state = 0, <void *>state
        backup_read_first(&self.r)
        with nogil:
            while True:
                status = backup_read_next(&self.r, &b, &error)
                if not status:
                    status = backup_read_check(&self.r, &b, NAMES_MAX, &error)
                if not status:
                    records += b.count if b.kind == BACKUP_RECORDS else 0
                    status = report_progress(&t, records)
                if status:
                    break
        if status != VEL_END:
            raise_progress_error(None, status, state, &error)
        return records

    def load_names(self, dict collections not None):
        """Load the backup's name dictionaries into the collections that have none yet."""
        cdef vel_error error
        cdef vel_status status = VEL_OK
        cdef backup_block b
        cdef CollectionBase to
        unnamed = {}
        for number, to in collections.items():
            if not names_extent(to.c.names):
                unnamed[number] = to
        backup_read_first(&self.r)
        while unnamed and not status:
            with nogil:
                status = backup_read_next(&self.r, &b, &error)
            if not status and b.kind == BACKUP_NAMES and b.collection in unnamed:
                to = unnamed[b.collection]
                status = backup_load_names(&self.r, &b, to.c, &error)
        if status and status != VEL_END:
            raise_status(NULL, status, &error)

    def load(self, Engine engine not None, dict collections not None, progress=None):
        """Load the backup into a database. Requires: no concurrent writers.

        `collections` maps ids in the backup to target collections; other ids are skipped. A
        collection that already has a name dictionary keeps it.
        """
        cdef vel_error error
        cdef vel_status status
        cdef list state = [progress]
        cdef progress_state t
        cdef vel_buffer targets
        cdef backup_target target
        cdef CollectionBase to
        engine._check(True)
        memset(&targets, 0, sizeof(targets))
        t.next, t.state = 0, <void *>state
        try:
            for number in sorted(collections):
                to = collections[number]
                target.id, target.to = number, to.c
                target.has_names = names_extent(to.c.names) > 0
                if buffer_reserve(&targets, sizeof(target)):
                    raise MemoryError()
                memcpy(targets.data + targets.size, &target, sizeof(target))
                targets.size += sizeof(target)
            backup_read_first(&self.r)
            with nogil:
                status = backup_load(&self.r, engine.e, <backup_target *>targets.data,
                                     targets.size // sizeof(target), report_progress, &t, &error)
            raise_progress_error(engine, status, state, &error)
        finally:
            buffer_free(&targets)


# --- streams ----------------------------------------------------------------------------------

cdef vel_status pass_block(void *context, const uint8_t *block, size_t size) noexcept with gil:
    """A backup_sink. `context` is a list: a function, then any exception it raised."""
    cdef list state = <list>context
    try:
        state[0](block[:size])
    except BaseException as error:
        state.append(error)
        return VEL_E_PYTHON
    return VEL_OK


def stream_backup(Engine engine not None, write, bint follows_feed):
    """Call `write` with the header and each block of a full backup, for a BackupStreamReader."""
    cdef vel_backup b
    cdef vel_error error
    cdef vel_status status
    cdef list state = [write]
    cdef void *context = <void *>state
    engine._check()
    memset(&error, 0, sizeof(error))
    with nogil:
        reports_capture()
        status = backup_open(&b, engine.e, NULL, &error)
    try:
        log_reports()
        if not status:
            with nogil:
                status = backup_stream(&b, follows_feed, pass_block, context, &error)
    finally:
        backup_close(&b)
    if status == VEL_NOT_FOUND:
        return False
    raise_progress_error(engine, status, state, &error)
    return True


cdef class BackupStreamReader:
    """Validates and loads the blocks of `stream_backup`, one at a time."""

    cdef backup_reader r
    cdef bytes _path
    cdef readonly tuple totals

    def __cinit__(self, bytes header not None, path):
        cdef vel_error error
        self._path = os.fsencode(path)
        cdef vel_status status = backup_stream_open(
            &self.r, self._path, <const uint8_t *><const char *>header, len(header), &error)
        if status:
            raise_status(NULL, status, &error)

    def load(self, bytes block not None, dict collections not None):
        """Load the next block, or return the collection that it declares."""
        cdef vel_error error
        cdef backup_block b
        cdef vel_status status = backup_stream_next(
            &self.r, <const uint8_t *><const char *>block, len(block), &b, &error)
        if status:
            raise_status(NULL, status, &error)
        if b.kind == BACKUP_COLLECTION:
            return declared_collection(&b)
        if b.kind == BACKUP_END:
            self.totals = self.r.end.collections, self.r.end.documents
            return None
        cdef CollectionBase to = <CollectionBase?>collections[b.collection]
        to._check()
        with nogil:
            status = backup_load_block(&self.r, to.e, to.c, &b, &error)
        if status:
            raise_status(to.e, status, &error)
        return None


# --- repair -----------------------------------------------------------------------------------

cdef extern from "backup/salvage.h" nogil:
    ctypedef void (*salvage_lost)(void *context, const char *path, uint64_t from_, uint64_t to,
                                  const char *collection, const uint8_t *id,
                                  size_t id_size) noexcept
    vel_status salvage_directory(const char *path, backup_out *out, salvage_lost lost,
                                 void *context)


cdef void collect_lost(void *context, const char *path, uint64_t from_, uint64_t to,
                       const char *collection, const uint8_t *id, size_t id_size) noexcept with gil:
    (<list>context).append((text_of(path), from_, to,
                            None if collection == NULL else text_of(collection),
                            None if id == NULL else id[:id_size].decode("utf-8", "replace")))


def salvage(directory, int fd, path, progress=None):
    """Write the readable data of a corrupt directory to a backup. Return (summary, losses).

    A loss is (file, start offset, end offset, collection, id). An end of 0 means the end of the
    file.
    """
    cdef backup_out out
    cdef vel_error error
    cdef vel_status status
    cdef list lost = [], state = [progress]
    cdef void *context = <void *>lost
    cdef progress_state t
    cdef bytes name = os.fsencode(path), source = directory_bytes(directory)
    cdef const char *from_ = source
    memset(&error, 0, sizeof(error))
    memset(&out, 0, sizeof(out))
    t.next, t.state = 0, <void *>state
    out.fd, out.path, out.error = fd, name, &error
    out.progress, out.context = report_progress, &t
    with nogil:
        status = salvage_directory(from_, &out, collect_lost, context)
        backup_out_close(&out)
    raise_progress_error(None, status, state, &error)
    return header_dict(&out.header, &out.end), lost
