"""ServerInfo: the fields of a server's WELCOME, as described in docs/internals/wire-protocol.md."""

from collections.abc import Mapping
from typing import Any, NamedTuple

from velocity._core.errors import ConfigError


class ServerInfo(NamedTuple):
    """The server at the other end of one connection."""

    instance: bytes = b""  # identifies the database until it is closed
    version: str = ""
    pid: int = 0
    storage_mode: str = ""
    capabilities: Mapping[str, Any] = {}
    is_node: bool = False  # it accepts CALL, but not READ and APPLY
    cluster: int = 0  # 0 if it has no cluster ID
    multiplexes: bool = False  # it batches `get` and writes by id on a multiplexed connection
    mailboxes: bool = False  # its core executes requests
    mark: tuple[int, int] | None = None  # the slot and generation of this connection's request mark
    ticket: str | None = None  # settles the writes that are lost with this connection to a node

    @property
    def pipelines_writes(self) -> bool:
        """Whether several APPLY requests may be in flight."""
        return self.mailboxes and self.mark is None


def server_info_of(welcome: Mapping[str, Any], address: str) -> ServerInfo:
    """Parse the result of `read_welcome`. Raises ConfigError if the server's release is too old."""
    if "snapshots" not in welcome.get("features", ()):  # every server lists it from 0.4.0 on
        raise ConfigError(
            f"{address}: the server runs a release before 0.4.0, which is not supported",
            code="upgrade_required",
            remedy="Upgrade the server, or the owner of the data directory, to 0.4.0 or later",
        )
    return ServerInfo(
        instance=welcome["instance"],
        version=welcome["version"],
        pid=welcome["pid"],
        storage_mode=welcome["storage_mode"],
        capabilities=welcome["capabilities"],
        is_node=welcome["calls_only"],
        cluster=welcome.get("cluster", 0),
        multiplexes=welcome.get("gathers", False),
        mailboxes=welcome.get("mailboxes", False),
        mark=(welcome["place"], welcome["turn"]) if "turn" in welcome else None,
        ticket=welcome.get("ticket"),
    )
