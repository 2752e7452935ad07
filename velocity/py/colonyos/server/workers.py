"""The threads that call the database, so that the event loop never waits for a disk or a peer."""

from __future__ import annotations

import asyncio
from collections.abc import Callable
from concurrent.futures import ThreadPoolExecutor
from typing import Any, TypeVar

T = TypeVar("T")

THREADS = 32  # concurrent writes share a sync or a Raft round


class Workers(ThreadPoolExecutor):
    def __init__(self) -> None:
        super().__init__(THREADS, "velocity-colonyos")

    def run(self, function: Callable[..., T], *arguments: Any) -> asyncio.Future[T]:
        """Call a function in a thread. Once it has begun, cancellation does not stop it."""
        return asyncio.get_running_loop().run_in_executor(self, function, *arguments)
