"""Channels, which are in the memory of one server until their process ends.

The first entry records the server in the process. Other nodes then refuse to use the channels
instead of returning none of their entries, and a restarted server knows that entries were lost.
"""

import asyncio
import threading
from collections.abc import Iterator
from contextlib import contextmanager
from http import HTTPStatus

from velocity._core.document import Document
from velocity._core.errors import VelocityError
from velocity.py.colonyos.adapter import ColonyOSAdapter
from velocity.py.colonyos.constants import RUNNING, WAITING
from velocity.py.colonyos.identifiers import random_id
from velocity.py.colonyos.processes.channel_servers import (
    ChannelServer,
    channel_server,
    claim_channels,
)
from velocity.py.colonyos.server.protocol.errors import RequestError
from velocity.py.colonyos.server.waiting.channel_logs import Channel, Entry, ProcessChannels
from velocity.py.colonyos.server.waiting.feed import RETRY_DELAY, Feed, FeedCallbacks
from velocity.py.colonyos.server.waiting.quota import Quota
from velocity.py.colonyos.server.waiting.waits import Wait
from velocity.py.colonyos.server.workers import Workers
from velocity.py.records.change_event import ChangeEvent


class Reader:
    """A caller's place in a channel."""

    def __init__(self, owner: ProcessChannels, channel: Channel, start: int, limit: int) -> None:
        self.owner, self._channel = owner, channel
        start = max(start, 0)
        self.backlog = channel.by_position[start : start + limit if limit > 0 else None]
        self._seen = len(channel.by_arrival)

    @contextmanager
    def subscribed(self, wait: Wait) -> Iterator[None]:
        """Wake the wait at each new entry, and when the channel is freed."""
        self._channel.subscribers.add(wait)
        try:
            yield
        finally:
            self._channel.subscribers.remove(wait)

    def take_new(self) -> list[Entry]:
        """Return the entries that have arrived since the backlog or the last call."""
        entries = self._channel.by_arrival[self._seen :]
        self._seen += len(entries)
        return entries


class Channels:
    """append() and read() run in worker threads."""

    def __init__(
        self, adapter: ColonyOSAdapter, workers: Workers, feed: Feed, bytes_max: int
    ) -> None:
        self._memory = Quota("bytes in channels", bytes_max)
        self._adapter, self._workers, self._feed = adapter, workers, feed
        cluster = adapter.db.config.cluster
        self._server = ChannelServer(cluster.node_id if cluster else "", random_id()[:16])
        self._loop = asyncio.get_running_loop()
        self._lock = threading.Lock()
        self._open: dict[str, ProcessChannels] = {}  # by process id
        feed.listeners.append(
            FeedCallbacks(
                lambda: bool(self._open),
                lambda event: event.id in self._open,
                self._on_change,
                self._catch_up,
            )
        )

    def size(self) -> int:
        """Return the bytes that all entries hold in memory."""
        return self._memory.used

    def append(self, process: Document, name: str, entry: Entry) -> None:
        """Raises RequestError."""
        with self._locked(process, name, is_append=True) as channels:
            channels.append(name, entry)
            if channels.by_name[name].subscribers:
                self._loop.call_soon_threadsafe(_wake, channels.by_name[name])

    def read(self, process: Document, name: str, caller: str, start: int, limit: int) -> Reader:
        """Raises RequestError. After a restart, each caller's first read reports the loss."""
        with self._locked(process, name, is_append=False) as channels:
            channel = channels.by_name[name]
            if channel_server(process) not in (None, self._server) and caller not in channel.warned:
                channel.warned.add(caller)
                raise RequestError(
                    HTTPStatus.GONE,
                    f"the server has restarted and lost any entries of channel {name!r:.80}. "
                    "Read again from position 0 for the entries since then",
                )
            return Reader(channels, channel, start, limit)

    @contextmanager
    def _locked(self, process: Document, name: str, is_append: bool) -> Iterator[ProcessChannels]:
        if name not in process["spec"]["channels"]:
            raise RequestError(
                HTTPStatus.NOT_FOUND, f"Channel not found: the process has no channel {name!r:.80}"
            )
        if is_append and channel_server(process) is None and self._obstacle(process) is None:
            process = claim_channels(self._adapter, process.id, self._server)
        if obstacle := self._obstacle(process):
            raise obstacle
        with self._lock:
            is_new = process.id not in self._open
            if is_new:
                self._open[process.id] = ProcessChannels(process["colonyname"], self._memory)
            channels = self._open[process.id]
        if is_new:  # the feed has ignored the process until now
            self._loop.call_soon_threadsafe(self._feed.need)
            self._check([process.id])
        with self._lock:
            if channels.closed_by is not None:
                raise RequestError(channels.closed_by.status, str(channels.closed_by))
            yield channels

    def _obstacle(self, process: Document | None) -> RequestError | None:
        """Return why this server cannot hold the channels of a process, if there is a reason."""
        if process is None or process["state"] not in (WAITING, RUNNING):
            return RequestError(HTTPStatus.NOT_FOUND, "Channel not found: the process has ended")
        server = channel_server(process)
        if server is not None and server.node and self._server.node not in ("", server.node):
            return RequestError(
                HTTPStatus.CONFLICT,
                f"the channels of this process are on node {server.node!r}. Use that server",
            )
        return None

    def _free_if_unusable(self, process_id: str, process: Document | None) -> None:
        if obstacle := self._obstacle(process):
            with self._lock:
                if channels := self._open.pop(process_id, None):
                    channels.close(obstacle)
                    self._loop.call_soon_threadsafe(_wake, *channels.by_name.values())

    def _on_change(self, event: ChangeEvent) -> None:
        self._free_if_unusable(event.id, event.document)

    def _catch_up(self) -> None:
        if self._open and self._feed.is_open:
            self._workers.run(self._check, list(self._open))

    def _check(self, process_ids: list[str]) -> None:
        try:
            for id in process_ids:
                self._free_if_unusable(id, self._adapter.db["processes"].get(id))
        except VelocityError:
            self._loop.call_soon_threadsafe(self._loop.call_later, RETRY_DELAY, self._catch_up)


def _wake(*channels: Channel) -> None:
    for channel in channels:
        for wait in channel.subscribers:
            wait.wake()
