"""The usage checks (_core/usage.py) of filters and pipelines, which may read documents."""

from __future__ import annotations

from collections.abc import Callable, Iterable, Mapping, Sequence
from contextlib import suppress
from functools import wraps
from itertools import repeat
from typing import TYPE_CHECKING, Any

from velocity._core.engine import WouldBlock, checked_operation, doubtful_operands, needs_review
from velocity._core.errors import NotFoundError, SchemaError
from velocity._core.usage import advisory
from velocity.py.api.checks.arguments import CHECKS
from velocity.py.runtime.deferred import Deferred

if TYPE_CHECKING:
    from velocity.py.api.checks import operand_checks, sampling, strict
    from velocity.py.api.typed import joins
else:
    joins = Deferred(globals(), "velocity.py.api.typed.joins")
    operand_checks = Deferred(globals(), "velocity.py.api.checks.operand_checks")
    sampling = Deferred(globals(), "velocity.py.api.checks.sampling")
    strict = Deferred(globals(), "velocity.py.api.checks.strict")


# By method: the position and keyword of its filter or pipeline.
QUERIES: dict[str, tuple[int, str]] = {}
# By method: the names of its positional parameters, if it takes paths.
WITH_PATHS: dict[str, tuple[str, ...]] = {"update": ("id", "fields")}
_JOINING = frozenset({"$lookup", "$unionWith", "$facet"})


def register_query(method: Callable[..., Any]) -> str | None:
    """Add a method of Collection to QUERIES if it has such a parameter, and return its name."""
    code = method.__code__
    for position, name in enumerate(code.co_varnames[1 : code.co_argcount]):
        if name in ("filter", "pipeline"):
            QUERIES[method.__name__] = position, name
            WITH_PATHS[method.__name__] = code.co_varnames[1 : code.co_argcount]
            return name
    return None


def note_schema(handle: Any, schema: Any) -> None:
    """Record on a handle which checks its schema requires of each query."""
    handle._may_be_strict = schema is not None and schema.strict
    fields = {} if schema is None else schema.fields
    handle._converting = {name for name, each in fields.items() if each.type._converts_text}


def check_paths(handle: Any, arguments: Mapping[str, Any], may_wait: bool = True) -> None:
    """Reject the paths that a strict schema lacks. See strict.py."""
    if handle._may_be_strict:
        strict.check_paths(handle, arguments, may_wait)


def check_paths_of_call(
    handle: Any, name: str, args: tuple[Any, ...], kwargs: dict[str, Any], may_wait: bool = True
) -> None:
    """Like `check_paths`, for a call of one of WITH_PATHS."""
    if handle._may_be_strict:
        arguments = dict(zip(WITH_PATHS[name], args), **kwargs)
        if WITH_PATHS[name][1:] == ("fields",):  # in that position, it is no projection
            arguments["update"] = arguments.pop("fields", None)
        strict.check_paths(handle, arguments, may_wait)


def checked_query(handle: Any, query: Any, may_wait: bool = True) -> Any:
    """Return a filter or a pipeline, with the operands that the schema converts.

    Raises:
        QueryError: The query is a mistake.
        WouldBlock: That takes a read, and the call may not wait or has an inline handle.
    """
    if not needs_review(handle, query):
        return query
    if (ordinary := getattr(handle, "_waiting", None)) is not None:
        handle, may_wait = ordinary, False
    if isinstance(query, (list, tuple)):
        return _checked_pipeline(handle, query, may_wait)
    operands = doubtful_operands(handle, query) or set()
    return operand_checks.checked_operands(handle, query, operands, may_wait)


def _checked_pipeline(handle: Any, stages: Sequence[Any], may_wait: bool) -> Any:
    if bindings := getattr(handle, "_bindings", None):
        if not all(_JOINING.isdisjoint(each) for each in stages if isinstance(each, dict)):
            checks = []
            with advisory():
                checks = joins.open_checks(bindings, stages, handle._native_types)
            sampling.sampler_of(handle).review(handle, checks, may_wait)
    if isinstance(first := stages[0], dict) and isinstance(given := first.get("$match"), Mapping):
        if (filter := checked_query(handle, given, may_wait)) is not given:
            return [{**first, "$match": filter}, *stages[1:]]
    return stages


def checked_call(
    handle: Any, name: str, args: tuple[Any, ...], kwargs: dict[str, Any], may_wait: bool = True
) -> tuple[Any, ...]:
    """Apply `checked_query` to a call of one of QUERIES. Return `args`, and update `kwargs`."""
    position, keyword = QUERIES[name]
    if position < len(args):
        if (query := checked_query(handle, args[position], may_wait)) is not args[position]:
            return *args[:position], query, *args[position + 1 :]
    elif keyword in kwargs:
        kwargs[keyword] = checked_query(handle, kwargs[keyword], may_wait)
    return args


def checked_operations(db: Any, operations: Any, may_wait: bool = True) -> Any:
    """Check a list of operations or comparisons at once, and any other iterable as it is read."""

    def with_checked_filter(operation: Any) -> Any:
        name = operation.collection
        last = db._handles.get(name) if isinstance(name, str) else None
        if last is not None and not last._may_be_strict:
            if doubtful_operands(last, operation.filter) is None:
                return operation
        if not may_wait:  # for the lookup
            raise WouldBlock
        with suppress(NotFoundError, SchemaError):  # the batch reports these with the position
            check_paths(handle := db._handle(name), {"filter": operation.filter})
            filter = checked_query(handle, operation.filter)
            return operation if filter is operation.filter else operation.__replace__(filter=filter)
        return operation

    if isinstance(operations, (list, tuple)):
        return list(map(checked_operation, operations, repeat(with_checked_filter)))
    if not isinstance(operations, Iterable) or isinstance(operations, (str, Mapping)):
        return operations
    return map(checked_operation, operations, repeat(with_checked_filter))


def query_of(name: str, args: tuple[Any, ...], kwargs: dict[str, Any]) -> Any:
    """Return the filter or the pipeline of a call of one of QUERIES."""
    position, keyword = QUERIES[name]
    return args[position] if position < len(args) else kwargs.get(keyword)


def checks_arguments[**P, T](function: Callable[P, T]) -> Callable[P, T]:
    """Give a transaction's query the checks of Collection's."""
    name = function.__name__
    check = CHECKS.get(name)
    run: Callable[..., T] = function

    @wraps(function)
    def call(*args: Any, **kwargs: Any) -> T:
        if len(args) > 1:
            if check:
                check(*args[1:], **kwargs)
            # The call itself begins with these steps, so their errors are its own.
            args[0]._check_active()
            if (handle := args[0]._handle(args[1]))._may_be_strict:
                check_paths_of_call(handle, name, args[2:], kwargs)
            if doubtful_operands(handle, query_of(name, args[2:], kwargs)):
                args = *args[:2], *checked_call(handle, name, args[2:], kwargs)
        return run(*args, **kwargs)

    return call


def changes_schema[**P](method: Callable[P, None]) -> Callable[P, None]:
    """Make a handle repeat its checks after this method."""
    run: Callable[..., None] = method

    @wraps(method)
    def call(handle: Any, /, *args: Any, **kwargs: Any) -> None:
        try:
            run(handle, *args, **kwargs)
        finally:
            sampling.sampler_of(handle).forget()
            handle._may_be_strict = True
            with advisory():
                note_schema(handle, handle.schema)

    wrapper: Callable[..., None] = call
    return wrapper
