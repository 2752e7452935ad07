"""The usage checks (_core/usage.py) that the core passes on, because they may read documents."""

from __future__ import annotations

from collections.abc import Callable, Mapping, Sequence
from contextlib import suppress
from functools import wraps
from typing import TYPE_CHECKING, Any

from velocity._core.engine import WouldBlock, check_paths, checked_query, doubtful_operands
from velocity._core.errors import NotFoundError, SchemaError
from velocity._core.usage import advisory
from velocity.py.runtime.deferred import Deferred

if TYPE_CHECKING:
    from velocity.py.api.checks import operand_checks, sampling, strict
else:
    operand_checks = Deferred(globals(), "velocity.py.api.checks.operand_checks")
    sampling = Deferred(globals(), "velocity.py.api.checks.sampling")
    strict = Deferred(globals(), "velocity.py.api.checks.strict")


def note_schema(handle: Any, schema: Any) -> None:
    """Record on a handle which checks its schema requires of each query."""
    known, fields = handle._findings, {} if schema is None else schema.fields
    known.may_be_strict = schema is not None and schema.strict
    converting = {name for name, each in fields.items() if each.type._converts_text}
    known.converting.update(converting)
    known.converting.intersection_update(converting)


def _reader(handle: Any, may_wait: bool) -> tuple[Any, bool]:
    """Return the handle that a check reads through, and whether it may. An inline one may not."""
    ordinary = getattr(handle, "_waiting", None)
    return (handle, may_wait) if ordinary is None else (ordinary, False)


def review_paths(handle: Any, arguments: Mapping[str, Any], may_wait: bool) -> None:
    """The rest of `check_paths`."""
    handle, may_wait = _reader(handle, may_wait)
    strict.check_paths(handle, arguments, may_wait)


def reviewed_query(handle: Any, query: Any, may_wait: bool) -> Any:
    """The rest of `checked_query`."""
    handle, may_wait = _reader(handle, may_wait)
    if isinstance(query, (list, tuple)):
        return _checked_pipeline(handle, query, may_wait)
    operands = doubtful_operands(handle, query) or set()
    return operand_checks.checked_operands(handle, query, operands, may_wait)


def _checked_pipeline(handle: Any, stages: Sequence[Any], may_wait: bool) -> Any:
    if isinstance(given := stages[0].get("$match"), Mapping):
        if (filter := checked_query(handle, given, may_wait)) is not given:
            return [{**stages[0], "$match": filter}, *stages[1:]]
    return stages


def reviewed_operation(db: Any, operation: Any, update: Any, may_wait: bool) -> Any:
    """Check the filter and the update of an operation against its collection, and return it."""
    name, given = operation.collection, operation.filter
    last = db._handles.get(name) if isinstance(name, str) else None
    if last is not None and not last._findings.may_be_strict:
        if doubtful_operands(last, given) is None:
            return operation
    if not may_wait:  # for the lookup
        raise WouldBlock
    with suppress(NotFoundError, SchemaError):  # the batch reports these with the position
        check_paths(handle := db._handle(name), given, None, None, update)
        if (filter := checked_query(handle, given)) is not given:
            return operation.__replace__(filter=filter)
    return operation


def changes_schema[**P](method: Callable[P, None]) -> Callable[P, None]:
    """Make a handle repeat its checks after this method."""
    run: Callable[..., None] = method

    @wraps(method)
    def call(handle: Any, /, *args: Any, **kwargs: Any) -> None:
        try:
            run(handle, *args, **kwargs)
        finally:
            sampling.sampler_of(handle).forget()
            handle._findings.may_be_strict = True
            with advisory():
                note_schema(handle, handle.schema)

    wrapper: Callable[..., None] = call
    return wrapper
