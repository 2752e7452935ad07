"""AsyncCluster: `db.cluster` of velocity.aio."""

from __future__ import annotations

import asyncio
from collections.abc import Callable

from velocity.py.aio.wrappers import AsyncWrapper
from velocity.py.aio.wrappers import waits as _wait
from velocity.py.api.cluster import Cluster
from velocity.py.config.cluster import Member


class AsyncCluster(AsyncWrapper[Cluster]):
    """The cluster's administration, with coroutine methods."""

    __slots__ = ()

    members = _wait(Cluster.members)
    leader = _wait(Cluster.leader)
    add_node = _wait(Cluster.add_node)
    remove_node = _wait(Cluster.remove_node)
    leave = _wait(Cluster.leave)

    async def on_change(self, callback: Callable[[Member], object]) -> None:
        """Like Cluster.on_change, but the callback runs on the event loop."""
        loop = asyncio.get_running_loop()
        await self._runner.wait(
            self._sync.on_change, lambda member: loop.call_soon_threadsafe(callback, member)
        )
