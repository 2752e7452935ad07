# Creation and verification of directories, without an open engine. Included by engine.pyx.

cdef void collect_problem(void *context, const char *path, uint64_t offset,
                          const char *what) noexcept with gil:
    (<list>context).append(f"{text_of(path)} offset {offset}: {text_of(what)}")


def make_directory(path):
    """Durably create a directory and its parents, unless it exists."""
    cdef vel_error error
    cdef vel_status status
    encoded = directory_bytes(path)
    cdef const char *directory = encoded
    with nogil:
        status = directory_make(directory, &error)
    if status:
        raise_status(NULL, status, &error)


def verify_directory(path):
    """Verify a data directory without modifying it. Return (records read, problems).

    Each problem includes its file and offset. If the database is open, a write in progress may be
    reported as a problem.
    """
    cdef vel_error error
    cdef vel_status status
    cdef uint64_t records = 0
    cdef list problems = []
    cdef void *context = <void *>problems
    encoded = os.fsencode(os.path.abspath(path))
    cdef const char *directory = encoded
    memset(&error, 0, sizeof(error))
    with nogil:
        status = c_verify_directory(directory, &records, collect_problem, context, &error)
    if status:
        raise_status(NULL, status, &error)
    return records, problems
