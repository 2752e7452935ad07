# Checks of directories, which need not be open. Included by engine.pyx.

cdef void collect_problem(void *context, const char *path, uint64_t offset,
                          const char *what) noexcept with gil:
    (<list>context).append(f"{text_of(path)} offset {offset}: {text_of(what)}")


def make_directory(path):
    """With its parents, each durable; one that exists is fine."""
    cdef vel_error error
    cdef vel_status status
    encoded = directory_bytes(path)
    cdef const char *directory = encoded
    with nogil:
        status = directory_make(directory, &error)
    if status:
        raise_status(NULL, status, &error)


def verify_directory(path):
    """Read and check everything in a data directory without changing it: (records read, what is
    wrong, each with its place). open: its database may be; then what looks wrong may be being
    written."""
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
