"""The signatures of methods that delegate to other methods, for `help` and type checkers."""

from __future__ import annotations

from collections.abc import Callable
from typing import TYPE_CHECKING, Any, Concatenate, Protocol, overload

if TYPE_CHECKING:
    import inspect

    from velocity._core.document import Document
    from velocity.py.api.collection import Level


class ByName[**P, R](Protocol):
    """A bound method whose first argument, a collection's name, may be given as a keyword."""

    def __call__(self, collection: str, *args: P.args, **kwargs: P.kwargs) -> R: ...


class NamedMethod[S, **P, R]:
    """The function of such a method in the class S. Only type checkers use this class."""

    @overload
    def __get__(self, of: None, owner: Any) -> Callable[Concatenate[S, str, P], R]: ...
    @overload
    def __get__(self, of: S, owner: Any) -> ByName[P, R]: ...
    def __get__(self, of: Any, owner: Any) -> Any:
        raise NotImplementedError


# A ParamSpec captures only the first overload of a method.


class GetByName(Protocol):
    @overload
    def __call__(
        self, collection: str, id: str, default: None = None, *, consistency: Level = None
    ) -> Document | None: ...
    @overload
    def __call__[D](
        self, collection: str, id: str, default: D, *, consistency: Level = None
    ) -> Document | D: ...


class PopByName(Protocol):
    @overload
    def __call__(self, collection: str, id: str) -> Document: ...
    @overload
    def __call__[D](self, collection: str, id: str, default: D) -> Document | D: ...


class Described:
    """The `__wrapped__` of a function that has the `method_signature` of a method. The signature is
    computed when it is inspected, since doing so for every method would slow the import.
    """

    def __init__(self, method: Callable[..., Any], first: tuple[str, ...]) -> None:
        self.__wrapped__, self._first = method, first

    @property
    def __signature__(self) -> inspect.Signature:
        return method_signature(self.__wrapped__, self._first)

    def __call__(self, *args: Any, **kwargs: Any) -> Any:
        return self.__wrapped__(*args, **kwargs)


def method_signature(method: Callable[..., Any], first: tuple[str, ...]) -> inspect.Signature:
    """Return the method's signature with its first parameter (self) replaced by `first`."""
    import inspect

    kind = inspect.Parameter.POSITIONAL_OR_KEYWORD
    own = list(inspect.signature(method).parameters.values())[1:]
    return inspect.Signature([*(inspect.Parameter(name, kind) for name in first), *own])
