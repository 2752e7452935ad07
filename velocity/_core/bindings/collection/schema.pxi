# Installing, changing and applying schemas. Included by engine.pyx.


cdef list string_pairs(const uint8_t *data, size_t size):
    """Decode pairs of strings, each stored as a u16 size followed by its bytes."""
    cdef size_t at = 0, length
    cdef list texts = []
    while at < size:
        length = data[at] | <size_t>data[at + 1] << 8
        texts.append((<const char *>data)[at + 2:at + 2 + length].decode("utf-8", "replace"))
        at += 2 + length
    return list(zip(texts[::2], texts[1::2]))


def set_schema(CollectionBase collection not None, schema):
    """Install a schema (see compile_schema), or None, without checking the documents."""
    cdef vel_status status = VEL_OK
    cdef vel_schema *compiled = NULL
    collection._check()
    if schema is not None:
        compiled = compile_schema(collection.c.names, schema)
    with nogil:
        status = rules_install(collection.e, collection.c, compiled)
    if status:
        raise_status(collection.e, status, NULL)


def evolve_schema(CollectionBase collection not None, schema, indexes, store):
    """Change the collection's schema online. A schema of None removes it.

    `indexes` names the indexes that must accept the documents as the new schema stores them.
    `store` is called once all documents conform, while writes must conform to both schemas. If it
    raises, or a document is invalid, nothing changes. Returns None on success, or (id, reason) for
    the first few invalid documents.
    """
    cdef vel_schema *compiled = NULL
    cdef vel_status status
    cdef vel_buffer report, pointers
    cdef vel_error error
    cdef bint committed = False
    cdef Index index
    cdef size_t count = 0
    cdef vel_index **at
    collection._check(True)
    if schema is not None:
        compiled = compile_schema(collection.c.names, schema)
    memset(&report, 0, sizeof(report))
    memset(&pointers, 0, sizeof(pointers))
    error.path[0] = error.what[0] = 0
    with nogil:
        status = evolve_begin(collection.e, collection.c, compiled)
    if status == VEL_BUSY:
        raise ConflictError(f"the schema of collection {collection.name!r} is being changed by "
                            "another thread", remedy="Try again")
    if status:
        raise_status(collection.e, status, &error)
    try:
        held = [find_index(collection, name) for name in indexes]
        if buffer_reserve(&pointers, len(held) * sizeof(vel_index *)):
            raise MemoryError()
        at = <vel_index **>pointers.data
        for index in held:
            # Skip an index dropped concurrently: it was not found, or its filter is gone.
            if index is not None and (index.ix.where == NULL or index.where is not None):
                at[count] = index.ix
                count += 1
        with nogil:
            status = engine_enter(collection.e)
            if not status:
                status = evolve_check(collection.e, collection.c, at, count, &report, &error)
                engine_leave(collection.e)
        if status == VEL_MISMATCH:
            return string_pairs(report.data, report.size)
        if status:
            collection._check()
            raise_status(collection.e, status, &error)
        store()
        committed = True
    finally:
        buffer_free(&report)
        buffer_free(&pointers)
        with nogil:
            evolve_end(collection.e, collection.c, committed)


def fill_documents(CollectionBase collection not None):
    """Rewrite documents in the schema's stored form, filling in defaults for missing fields. Return
    the number written.
    """
    cdef vel_status status
    cdef vel_error error
    cdef uint64_t count = 0
    collection._check(True)
    error.path[0] = error.what[0] = 0
    with nogil:
        status = engine_enter(collection.e)
        if not status:
            status = evolve_fill(collection.e, collection.c, &count, &error)
            engine_leave(collection.e)
    if status:
        collection._check()
        raise_status(collection.e, status, &error)
    return count


cdef vel_status validate_body(CollectionBase c, const uint8_t *body, size_t size, int mode,
                              vel_buffer *converted, vel_error *error) except? VEL_BUSY:
    """Return the status of rules_validate."""
    error.path[0] = error.what[0] = 0
    cdef vel_status status = rules_validate(c.e, c.c, body, size, mode, MODE_ATTACHED, converted,
                                            error)
    if status == VEL_BUSY:
        before_commit_wait()
        with nogil:
            status = rules_validate(c.e, c.c, body, size, mode, MODE_BLOCKING, converted, error)
            gil_request()
        gil_acquired()
    return status


def validated_fields(CollectionBase collection not None, id, fields, bint fill):
    """Return a document's fields as the schema would store them; with `fill`, including defaults.
    Raises SchemaError if they do not conform.
    """
    cdef vel_write w
    cdef vel_status status
    cdef vel_error error
    cdef vel_buffer body, stored
    cdef int mode = SCHEMA_FILL if fill else SCHEMA_FULL
    memset(&body, 0, sizeof(body))
    memset(&stored, 0, sizeof(stored))
    try:
        collection._begin(&w, id, WRITE_CHECK, REQUIRE_NONE)
        document_encode(collection, id, fields, &body)
        status = validate_body(collection, body.data, body.size, mode, &stored, &error)
        if status == VEL_E_SCHEMA:
            raise_invalid_document(&w, &error)
        if status < 0:
            raise_status(collection.e, status, &error)
        # Decoding gives the caller its own copies of dicts and lists.
        if status == VEL_MISMATCH:
            return body_decode(stored.data, stored.size, collection.c.names)
        return body_decode(body.data, body.size, collection.c.names)
    finally:
        buffer_free(&body)
        buffer_free(&stored)
