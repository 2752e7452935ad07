# Installing and applying schemas. Included by engine.pyx.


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
