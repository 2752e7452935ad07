"""The types of wrapped methods with overloads, of which a ParamSpec captures only the first."""

from __future__ import annotations

from typing import Protocol, TypeVar, overload

from velocity._core.document import Document
from velocity.py.api.collection import Level

D = TypeVar("D")


class Get(Protocol):
    @overload
    async def __call__(
        self, id: str, default: None = None, *, consistency: Level = None
    ) -> Document | None: ...
    @overload
    async def __call__(self, id: str, default: D, *, consistency: Level = None) -> Document | D: ...


class GetByName(Protocol):
    @overload
    async def __call__(
        self, collection: str, id: str, default: None = None, *, consistency: Level = None
    ) -> Document | None: ...
    @overload
    async def __call__(
        self, collection: str, id: str, default: D, *, consistency: Level = None
    ) -> Document | D: ...


class GetInTransaction(Protocol):
    @overload
    async def __call__(self, collection: str, id: str, default: None = None) -> Document | None: ...
    @overload
    async def __call__(self, collection: str, id: str, default: D) -> Document | D: ...


class Pop(Protocol):
    @overload
    async def __call__(self, id: str) -> Document: ...
    @overload
    async def __call__(self, id: str, default: D) -> Document | D: ...


class PopByName(Protocol):
    @overload
    async def __call__(self, collection: str, id: str) -> Document: ...
    @overload
    async def __call__(self, collection: str, id: str, default: D) -> Document | D: ...
