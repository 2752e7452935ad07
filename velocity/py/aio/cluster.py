"""AsyncCluster: `db.cluster` of velocity.aio."""

import asyncio
from collections.abc import Callable

from velocity.py.aio.wrappers import AsyncWrapper, never_inline
from velocity.py.api.cluster import Cluster
from velocity.py.config.cluster import Member


class AsyncCluster(AsyncWrapper[Cluster]):
    """The asyncio version of `Cluster`, as returned by `db.cluster`."""

    __slots__ = ()

    members = never_inline(Cluster.members)
    """Return all nodes. See `Cluster.members`."""
    leader = never_inline(Cluster.leader)
    """Return the id of the leader, or None. See `Cluster.leader`."""
    lags = never_inline(Cluster.lags)
    """Return each node's replication lag in seconds. See `Cluster.lags`."""
    position = never_inline(Cluster.position)
    """Return the position of the node's last entry. See `Cluster.position`."""
    settings = never_inline(Cluster.settings)
    """Return the cluster's settings. See `Cluster.settings`."""
    configure = never_inline(Cluster.configure)
    """Change the cluster's settings. See `Cluster.configure`."""
    settle = never_inline(Cluster.settle)
    """Make the outcome of a failed write final. See `Cluster.settle`."""
    add_node = never_inline(Cluster.add_node)
    """Add a node to the cluster. See `Cluster.add_node`."""
    remove_node = never_inline(Cluster.remove_node)
    """Remove a node permanently. See `Cluster.remove_node`."""
    leave = never_inline(Cluster.leave)
    """Remove the queried node from the cluster. See `Cluster.leave`."""
    transfer_leadership = never_inline(Cluster.transfer_leadership)
    """Make another voter the leader. See `Cluster.transfer_leadership`."""
    check = never_inline(Cluster.check)
    """Compare the replicas of all members. See `Cluster.check`."""
    resync = never_inline(Cluster.resync)
    """Rebuild a node from a snapshot of the leader. See `Cluster.resync`."""

    async def on_change(self, callback: Callable[[Member], object]) -> None:
        """Register a callback for membership changes.

        Args:
            callback: A function that is called with a `Member` whenever one joins, leaves or
                changes. It runs on the event loop.
        """
        loop = asyncio.get_running_loop()
        await self._runner.wait(
            self._sync.on_change, lambda member: loop.call_soon_threadsafe(callback, member)
        )
