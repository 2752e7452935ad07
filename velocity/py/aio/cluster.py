"""AsyncCluster: `db.cluster` of velocity.aio."""

from __future__ import annotations

import asyncio
from collections.abc import Callable

from velocity.py.aio.wrappers import AsyncWrapper, waits
from velocity.py.api.cluster import Cluster
from velocity.py.config.cluster import Member


class AsyncCluster(AsyncWrapper[Cluster]):
    """The cluster's administration, with coroutine methods."""

    __slots__ = ()

    members = waits(Cluster.members)
    leader = waits(Cluster.leader)
    add_node = waits(Cluster.add_node)
    remove_node = waits(Cluster.remove_node)
    leave = waits(Cluster.leave)

    async def on_change(self, callback: Callable[[Member], object]) -> None:
        """Like Cluster.on_change, but the callback runs on the event loop."""
        loop = asyncio.get_running_loop()
        await self._runner.wait(
            self._sync.on_change, lambda member: loop.call_soon_threadsafe(callback, member)
        )
