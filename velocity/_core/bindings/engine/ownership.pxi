# The ownership of directories, for code that changes files without an engine.

cdef extern from "log/fence.h" nogil:
    vel_status directory_open(vel_directory *d, const char *path, vel_error *error)
    void directory_close(vel_directory *d)
    vel_status fence_check(const vel_directory *d, vel_error *error)


cdef extern from "log/lock.h" nogil:
    vel_status lock_take_directory(vel_directory *d, vel_error *error)
    void lock_release(vel_directory *d, int fd)


cdef extern from "platform/locks.h" nogil:
    bint platform_locks_are_trusted(int fd)


def locks_are_trusted(int fd):
    """Return whether flock excludes all processes that use the file system of a descriptor."""
    return platform_locks_are_trusted(fd)


def is_replaced(Engine engine not None):
    """Return whether an open engine can no longer confirm that it owns its directory."""
    cdef vel_status status = VEL_OK
    with nogil:
        if engine.e.directory != NULL and not engine_enter(engine.e):
            status = fence_check(engine.e.directory, NULL)
            engine_leave(engine.e)
    return status != VEL_OK


@cython.final
cdef class DirectoryLock:
    """The lock of a directory, for one thread. It must be closed."""

    cdef vel_directory d

    def __cinit__(self, path):
        cdef vel_error error
        encoded = directory_bytes(path)
        cdef vel_status status = directory_open(&self.d, encoded, &error)
        if status:
            raise_status(NULL, status, &error)

    def acquire(self):
        """Keep other processes from opening or locking it. Return False if one has."""
        cdef vel_error error
        cdef vel_status status
        with nogil:
            status = lock_take_directory(&self.d, &error)
        if status and status != VEL_E_LOCKED:
            raise_status(NULL, status, &error)
        return not status

    def is_lost(self):
        """Return whether another process may have taken over since `acquire`."""
        cdef vel_status status
        with nogil:
            status = fence_check(&self.d, NULL)
        return status != VEL_OK

    def owner(self):
        """Describe the directory's owner, or return "". Writes nothing. Call before `acquire`."""
        cdef vel_error error
        cdef vel_status status
        cdef int64_t pid
        with nogil:
            status = lock_probe(&self.d, True, &pid, &error)
        return text_of(error.what) if status == VEL_E_LOCKED else ""

    def close(self):
        with nogil:
            lock_release(&self.d, -1)
            directory_close(&self.d)
