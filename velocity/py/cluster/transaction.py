"""Transactions of a node: the first call shows whether one is of replicated collections."""

from __future__ import annotations

from collections.abc import Callable
from types import TracebackType
from typing import Any

from velocity._core.errors import ConsistencyError
from velocity.py.api.transaction import Transaction


class EitherTransaction:
    """Has the methods of Transaction. begin: a transaction where the collection named is."""

    def __init__(self, begin: Callable[[str], Transaction]) -> None:
        self._begin = begin
        self._begun: Transaction | None = None

    def __enter__(self) -> EitherTransaction:
        return self

    def __exit__(
        self,
        kind: type[BaseException] | None,
        error: BaseException | None,
        trace: TracebackType | None,
    ) -> None:
        if self._begun is not None:
            self._begun.__exit__(kind, error, trace)

    def commit(self) -> None:
        if self._begun is not None:
            self._begun.commit()

    def rollback(self) -> None:
        if self._begun is not None:
            self._begun.rollback()

    def __getattr__(self, name: str) -> Any:
        getattr(Transaction, name)  # raises for what is none

        def call(collection: str, *args: Any, **kwargs: Any) -> Any:
            wanted = self._begin(collection)
            if self._begun is None:
                self._begun = wanted
            elif self._begun._db is not wanted._db:
                raise ConsistencyError(
                    f"collection {collection!r}: a transaction is of replicated collections, or of "
                    "local ones, not of both"
                )
            return getattr(self._begun, name)(collection, *args, **kwargs)

        return call
