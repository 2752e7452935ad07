"""The state that all requests of a server share."""

from __future__ import annotations

from collections.abc import AsyncIterator
from contextlib import asynccontextmanager
from dataclasses import dataclass

from velocity.py.colonyos.adapter import ColonyOSAdapter
from velocity.py.colonyos.server.settings import ServerSettings
from velocity.py.colonyos.server.workers import Workers


@dataclass(frozen=True)
class Context:
    adapter: ColonyOSAdapter
    settings: ServerSettings
    workers: Workers

    def stop_waiting(self) -> None:
        """End all long polls and subscriptions, and reject new ones. Shutdown begins with this."""


@asynccontextmanager
async def open_context(
    adapter: ColonyOSAdapter, settings: ServerSettings
) -> AsyncIterator[Context]:
    with Workers() as workers:
        yield Context(adapter, settings, workers)
