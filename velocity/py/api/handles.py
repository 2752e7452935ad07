"""Concrete Collection classes for backends that have none of their own."""

from __future__ import annotations

from collections.abc import Callable
from typing import Any

from velocity._core.errors import NotFoundError
from velocity.py.api.backend import Backend
from velocity.py.api.collection import Collection
from velocity.py.api.methods import Call, Method, intercepted


class CollectionHandle(Collection):
    """A `Collection` implemented on the primitives of any backend.

    To push a call down to the storage, subclass it and override that method.

    Args:
        backend: The backend that stores the collection.
        name: The name of the collection.
        number: A number that distinguishes the collection from earlier and later ones of the same
            name.
        level: The consistency level, as in `Consistency.level`.
    """

    def __init__(self, backend: Backend, name: str, number: int, level: int = 0) -> None:
        self._backend = backend
        self._identity = name, number, level

    def __reduce__(self) -> Any:
        raise TypeError(
            f"collection {self.name!r} belongs to an open database and cannot be pickled. Pass the "
            "database's path or address and the collection's name to the other process instead"
        )

    @property
    def name(self) -> str:
        return self._identity[0]

    @property
    def _number(self) -> int:
        return self._identity[1]

    @property
    def level(self) -> int:
        return self._identity[2]

    @property
    def _stale(self) -> bool:
        try:
            return self._backend.collection(self.name)._number != self._number
        except NotFoundError:
            return True


class ProxyCollection(CollectionHandle):
    """Passes each call of another handle to a function, which runs or rejects it."""

    # Collection implements these with `get` and `delete`, which report no missing document.
    __getitem__ = intercepted(Collection.__getitem__)
    __delitem__: Any = intercepted(Collection.__delitem__)

    def __init__(self, inner: Collection, around: Callable[[Call], Any]) -> None:
        super().__init__(inner._backend, inner.name, inner._number)
        self._inner, self._around = inner, around

    @property
    def level(self) -> int:
        return self._inner.level

    @property
    def _stale(self) -> bool:
        return self._inner._stale

    def _intercept(
        self,
        method: Method,
        function: Callable[..., Any],
        args: tuple[Any, ...],
        kwargs: dict[str, Any],
    ) -> Any:
        return self._around(Call(method, self._inner, args, kwargs, method.invoke))
