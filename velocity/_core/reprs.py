"""Describes results for `print`: by their documents, or by the way to read them."""

from collections.abc import Callable, Sequence

from velocity._core.plurals import counted

DOCUMENTS_SHOWN = 10

ITERATE = "Read it with a for loop or list()"
ITERATE_ASYNC = "Read it with an async for loop"
AWAIT_CHANGES = "Read it with a for loop or next(), which wait for changes"


def query_result_repr(documents: Sequence[object], has_more: bool) -> str:
    """Describe a `QueryResult`, with its first documents."""
    summary = counted(len(documents), "documents") + (", more available" if has_more else "")
    shown = ", ".join(map(repr, documents[:DOCUMENTS_SHOWN]))
    rest = ", ...]. Use list() to see all" if len(documents) > DOCUMENTS_SHOWN else "]"
    return f"<velocity.QueryResult of {summary}: [{shown}{rest}>"


def lazy_repr(kind: str, remedy: str = ITERATE) -> Callable[[object], str]:
    """Return the `__repr__` of a result that printing must not read, such as an iterator."""
    return lambda result: f"<velocity.{kind}. {remedy}>"
