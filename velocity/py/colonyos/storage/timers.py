"""Helpers for the operations that a server calls periodically."""

from collections.abc import Callable, Iterable, Iterator
from typing import Any

from velocity._core.document import Document
from velocity._core.errors import UnavailableError, VelocityError

type Due[T] = tuple[list[Any], Callable[[Any], Iterator[T]]]  # items, and how to handle each


def handle_each[D, T](due: Iterable[D], handle: Callable[[D], Iterator[T]]) -> list[T]:
    """Handle each item, and return all results.

    An error does not stop the others, and the first is raised at the end. UnavailableError is
    raised at once, because each of the others would wait for the same timeout.
    """
    return [each for each in handle_in_steps(due, handle) if each is not None]


def handle_in_steps[D, T](
    due: Iterable[D], handle: Callable[[D], Iterator[T]]
) -> Iterator[T | None]:
    """Like handle_each, but lazily. Yields each result, and None after each item."""
    failed: VelocityError | None = None
    for document in due:
        try:
            yield from handle(document)
        except UnavailableError:
            raise
        except VelocityError as error:
            failed = failed or error
        yield None
    if failed is not None:
        raise failed


def in_insertion_order(documents: Iterable[Document]) -> list[Document]:
    """Sort in Python, so that the query can use the index of its filter."""
    return sorted(documents, key=lambda each: each["sequence"])
