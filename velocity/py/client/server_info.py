"""ServerInfo: the fields of a server's WELCOME, as described in docs/internals/wire-protocol.md."""

from collections.abc import Mapping
from typing import Any, NamedTuple

from velocity.py.wire.features import Features, features_of


class ServerInfo(NamedTuple):
    """The server at the other end of one connection."""

    instance: bytes = b""  # identifies the database until it is closed
    version: str | None = None
    pid: int | None = None
    storage_mode: str = ""
    capabilities: Mapping[str, Any] = {}
    features: Features = frozenset()
    is_node: bool = False  # it accepts CALL, but not READ and APPLY
    cluster: int = 0  # 0 if it has no cluster ID
    batches_writes: bool = False  # it accepts writes by id on a multiplexed connection
    batches_reads: bool = False  # and also `get`
    mailboxes: bool = False
    final_notice: bool = False  # its stop notice follows the replies to all started requests
    mark: tuple[int, int] | None = None  # the slot and generation of this connection's request mark
    pipelines_writes: bool = False  # several APPLY requests may be in flight
    ticket: str | None = None  # settles the writes that are lost with this connection to a node


def server_info_of(welcome: Mapping[str, Any]) -> ServerInfo:
    """Parse the result of `read_welcome`. Earlier releases send fewer fields."""
    mark = (welcome["place"], welcome["turn"]) if "turn" in welcome else None
    final_notice = bool(welcome.get("final_notice"))
    is_concurrent = "mailboxes" in welcome  # servers without it run one request at a time
    return ServerInfo(
        instance=welcome["instance"],
        version=welcome.get("version"),
        pid=welcome.get("pid"),
        storage_mode=welcome["storage_mode"],
        capabilities=welcome.get("capabilities", {}),
        features=features_of(welcome),
        is_node=welcome["calls_only"],
        cluster=welcome.get("cluster") or 0,
        batches_writes=bool(welcome.get("gathers")),
        batches_reads=bool(welcome.get("gathers_reads")),
        mailboxes=bool(welcome.get("mailboxes")),
        final_notice=final_notice,
        mark=mark,
        pipelines_writes=is_concurrent and final_notice and mark is None,
        ticket=welcome.get("ticket"),
    )
