"""Cluster: `db.cluster`, on a node and through a client."""

from __future__ import annotations

import logging
import threading
from collections.abc import Callable
from typing import Any

from velocity._core.errors import DatabaseClosedError, UnavailableError
from velocity.py.config.cluster import Member

logger = logging.getLogger("velocity")

POLL_INTERVAL = 0.1  # seconds between two looks at the members


class Cluster:
    """The nodes that are one database."""

    def __init__(self, ask: Callable[..., Any]) -> None:
        self._ask = ask

    def members(self) -> list[Member]:
        """All nodes, as the one that is asked sees them."""
        return [Member(**each) for each in self._ask("members")]

    def leader(self) -> str | None:
        """The name of the node that leads; None: there is none, as far as is known."""
        leader: str | None = self._ask("leader")
        return leader

    def lags(self) -> dict[str, float]:
        """Seconds since nodes have had all that was written. The leader knows it of the others, and
        each other node of itself."""
        lags: dict[str, float] = self._ask("lags")
        return lags

    def add_node(self, node_id: str, address: str) -> None:
        """Take a node in, which then starts with `join`. Raises UnavailableError without a
        majority."""
        self._ask("add", node_id, {"address": address})

    def remove_node(self, node_id: str) -> None:
        """Remove a node for good, running or not. Its name is not given again. Raises
        NotFoundError when there is none, UnavailableError when the others have no majority."""
        self._ask("remove", node_id)

    def leave(self) -> None:
        """Remove the node that is asked: this one."""
        self._ask("leave")

    def on_change(self, callback: Callable[[Member], object]) -> None:
        """Have callback(member) called, on a thread of its own, whenever a member comes, leaves, or
        has another state, role, address or metadata."""
        known = {member.node_id: member for member in self.members()}
        arguments = self.members, known, callback
        threading.Thread(
            target=_poll_members, args=arguments, name="velocity-members", daemon=True
        ).start()


def _poll_members(
    get_members: Callable[[], list[Member]],
    known: dict[str, Member],
    callback: Callable[[Member], object],
) -> None:
    timer = threading.Event()
    while not timer.wait(POLL_INTERVAL):
        try:
            members = get_members()
        except UnavailableError:
            continue
        except DatabaseClosedError:
            return
        for member in members:
            if known.get(member.node_id) != member:
                known[member.node_id] = member
                try:
                    callback(member)
                except Exception:
                    logger.exception("on_change: the callback failed for %s", member)
