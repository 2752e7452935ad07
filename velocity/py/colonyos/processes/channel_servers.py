"""Records which server holds the channels of a process in its memory."""

from typing import NamedTuple

from velocity._core.document import Document
from velocity._core.errors import NotFoundError
from velocity.py.colonyos.storage.step import Step
from velocity.py.colonyos.storage.store import Store

_FIELD = "channelserver"  # absent until the first entry


class ChannelServer(NamedTuple):
    node: str  # empty outside a cluster
    run: str  # differs after each restart


def channel_server(process: Document) -> ChannelServer | None:
    stored = process.get(_FIELD)
    return None if stored is None else ChannelServer(*stored)


def claim_channels(store: Store, process_id: str, server: ChannelServer) -> Document:
    """Record the server unless the process has one, and return the process."""

    def claim(step: Step) -> Document:
        process: Document | None = step.get("processes", process_id)
        if process is None:
            raise NotFoundError(f"process {process_id!r} does not exist")
        if channel_server(process) is not None:
            return process
        step.update("processes", process_id, {_FIELD: list(server)})
        claimed: Document = step.get("processes", process_id)
        return claimed

    return store._atomically(claim)
