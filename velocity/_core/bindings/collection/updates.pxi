# Chooses how the core applies an update: as fields to merge, or as an edit program (value/edit.h).
# Included by engine.pyx.

from cpython.number cimport PyNumber_Add

cdef extern from "write/apply.h" nogil:
    enum: WRITE_EDIT, UNMET_EDIT

cdef extern from "python/pyedit.h":
    int edits_encode(object update, vel_names *names, vel_buffer *out) except -1


class EditDeclinedError(Exception):
    """The core does not apply an update with operators. Nothing was changed, and the caller must
    use the general path, which also reports errors.
    """


cdef bint is_valid_ttl(object ttl) except -1:
    """The general path reports a missing document before an invalid TTL, so edits check it first.
    """
    try:
        expiry_of(ttl, 0)
    except SchemaError:
        return False
    return True


@cython.final
@cython.auto_pickle(False)
cdef class EditProgram:
    """An update that is encoded for one collection. Unlike bytes, no request can contain one."""

    cdef CollectionBase of
    cdef bytes code


cdef EditProgram edit_program(CollectionBase c, object update):
    """Return the edit program of an update, or None if the core does not cover it. A handle that
    cannot write has none: the general path reports the errors of the update first.
    """
    cdef EditProgram program = EditProgram.__new__(EditProgram)
    cdef vel_buffer code
    cdef uint8_t stack[BODY_STACK_BYTES]
    buffer_borrow(&code, stack, sizeof(stack))
    try:
        if c._engine._limits or not edits_encode(update, c.c.names, &code):
            return None
        program.of, program.code = c, code.data[:code.size]
        return program
    finally:
        buffer_free(&code)


cdef bint has_operators(object fields):
    """Return whether `fields` is a pipeline or has a key that begins with `$`."""
    if type(fields) is dict:
        return dict_has_operators(fields)
    if isinstance(fields, (list, tuple)):
        return True
    return isinstance(fields, Mapping) and any(
        isinstance(name, str) and name.startswith("$") for name in fields)


cpdef object without_unset(object update):
    """Reduce a pydantic instance, as an update or in a $set, to the fields that were set."""
    if type(update) is dict:
        return with_set_fields(update, "$set")
    if isinstance(update, (list, tuple)):
        stages = [with_set_fields(with_set_fields(each, "$set"), "$addFields") for each in update]
        return update if all([a is b for a, b in zip(stages, update)]) else stages
    return set_fields(with_set_fields(update, "$set"))


cdef inline object with_set_fields(object update, str operator):
    if type(update) is not dict and not isinstance(update, Mapping):
        return update
    changes = (<dict>update).get(operator) if type(update) is dict else update.get(operator)
    if changes is None or type(changes) is dict or (made := set_fields(changes)) is changes:
        return update
    return {**update, operator: made}


cdef object set_fields(object update):
    names = getattr(update, "model_fields_set", None)
    if not isinstance(names, set) or names >= type(update).model_fields.keys():
        return update
    from velocity._core.unset import set_names
    if (names := set_names(update)) >= type(update).model_fields.keys():
        return update
    return update.model_dump(**{"include": names})  # a keyword of Cython


cdef dict simple_changes(object update):
    """Return the fields that an update merges, or None if it does anything else."""
    if type(update) is not dict or not update:
        return None
    if not has_operators(update):
        return <dict>update
    if len(<dict>update) > 1:
        return None
    changes = (<dict>update).get("$set")
    if type(changes) is not dict or not changes:
        return None
    for name in <dict>changes:
        if is_special(name) or "." in <str>name:
            return None
    return <dict>changes


cdef bint is_special(object name) except -1:
    if type(name) is not str or PyUnicode_GET_LENGTH(name) == 0:
        return True
    return (PyUnicode_READ_CHAR(name, 0) == u"$"
            or (PyUnicode_GET_LENGTH(name) == 3 and name == "_id"))


def simple_update_fields(Document document not None, update):
    """Return the fields that $set and $inc assign in a document, or None if the update is invalid
    or does anything else.
    """
    cdef dict changes = {}
    if type(update) is not dict:
        return None
    for operator, fields in (<dict>update).items():
        if type(fields) is not dict or operator not in ("$set", "$inc"):
            return None
        for name, value in (<dict>fields).items():
            if is_special(name) or "." in <str>name or name in changes:
                return None
            if operator == "$inc":
                value = incremented(document, name, value)
                if value is None:
                    return None
            changes[name] = value
    return changes or None


cdef object incremented(Document document, str name, amount):
    """Return a numeric field plus `amount`, or None if the general path must compute it."""
    if type(amount) is not int and type(amount) is not float:
        return None
    old = document.get(name, document)
    if old is document:  # the field is missing
        return amount
    if type(old) is not int and type(old) is not float:
        return None
    try:
        new = PyNumber_Add(old, amount)  # Cython's own addition skips an int 0, and so keeps -0.0
    except OverflowError:
        raise OverflowError(f"$inc {name!r}: the result is out of range for a float") from None
    return new if type(new) is float or new.bit_length() < 64 else None
