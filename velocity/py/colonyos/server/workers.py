"""The threads that call the database, so that the event loop never waits for a disk or a peer."""

from __future__ import annotations

import asyncio
from collections.abc import Callable
from concurrent.futures import ThreadPoolExecutor
from typing import Any, TypeVar

from velocity.py.cluster.node.request_scope import RequestScope

T = TypeVar("T")

THREADS = 32  # concurrent writes share a sync or a Raft round


class Workers(ThreadPoolExecutor):
    def __init__(self) -> None:
        super().__init__(THREADS, "velocity-colonyos")

    def run(self, function: Callable[..., T], *arguments: Any) -> asyncio.Future[T]:
        """Call a function in a thread. Once it has begun, cancellation does not stop it.

        On a cluster node, the function's reads share one read barrier.
        """
        loop = asyncio.get_running_loop()
        return loop.run_in_executor(self, RequestScope().run, function, *arguments)
