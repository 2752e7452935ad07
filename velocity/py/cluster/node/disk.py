"""Keeps a node's volume from filling up, so that it can apply every committed entry."""

from collections.abc import Callable
from typing import Any

from velocity._core.engine import Engine, set_disk_floor
from velocity._core.waiting import steady_clock
from velocity.py.cluster.node.node import Node
from velocity.py.cluster.node.space import REPORT_INTERVAL, ClusterSpace, Measurement, Report, Tier
from velocity.py.cluster.node.volume import Engines, Volume
from velocity.py.cluster.raft.log import RaftLog
from velocity.py.cluster.raft.messages import Kind, Message
from velocity.py.config.cluster import ClusterConfig
from velocity.py.embedded.backend import engine_of
from velocity.py.runtime.threads import no_op

COPIES = 2  # of an entry's bytes: in the Raft log and in the replica
DISCARD_INTERVAL = 0.05  # seconds between two compactions of the Raft log for lack of space
UPDATE_INTERVAL = 0.02  # seconds between two measurements while the log is changing


class SpaceKeepingNode(Node):
    """A node that reports its disk space, and frees it when it is short.

    Args:
        local: The engine of its local collections, which share the volume.
    """

    def __init__(
        self, cluster: ClusterConfig, data_dir: str, shared: Any, settings: Any, local: Engine
    ) -> None:
        self._local, self._data_dir, self._timeout = local, data_dir, settings["timeout"]
        self._updated: tuple[float, object] = 0.0, None  # the time, and the state of the log
        self._next_discard = 0.0
        super().__init__(cluster, data_dir, shared, settings)

    def _start(self, *args: Any) -> None:
        self._volume = Volume(self._data_dir, self._engines, lambda: self.replica.applied[0])
        self.space = ClusterSpace(self.name, self._timeout, self._tick_soon, self._send_report)
        super()._start(*args)

    def _start_threads(self, helper: Callable[[], None]) -> None:
        super().start_thread("volume", self._maintain_volume)
        super()._start_threads(helper)

    def _engines(self) -> Engines:
        return Engines(engine_of(self._log_store._db), *self.state.engines, self._local)

    def _maintain_volume(self) -> None:
        volume = self._volume
        while self._stopped is None:
            volume.has_work.wait()
            volume.has_work.clear()
            if self._stopped is None:
                volume.maintain(lambda: self._stopped is not None)

    def _stop(self, reason: str) -> None:
        super()._stop(reason)
        self._volume.has_work.set()

    # --- reports ---

    def _tick_soon(self) -> None:
        self._enqueue(no_op)

    def _send_report(self, peer: str, report: Report) -> None:
        self.transport.send(peer, {"type": Kind.KEEPALIVE, "space": report.to_wire()})

    def receive(self, hello: dict[str, Any], message: Message) -> None:
        if "space" not in message or not self.peers.is_current(hello):
            super().receive(hello, message)
        else:
            self.space.on_report(hello["from"], Report.from_wire(message["space"]))

    def _tick(self) -> None:
        super()._tick()
        now, log = steady_clock(), self._consensus.log
        state = log.first_index, log.last_index, self.replica.applied, self._volume.survey
        is_changing = state != self._updated[1] or self.space.is_outdated
        interval = UPDATE_INTERVAL if is_changing else REPORT_INTERVAL
        if self.space.is_awaited or now >= self._updated[0] + interval:
            self._updated = now, state
            self._update_space()

    def _update_space(self) -> None:
        volume, space = self._volume.measure(), self.space
        pending = COPIES * sum(len(call.payload) for call in self.writes.calls())
        is_counted = self._serving and not self._consensus.snapshots.is_receiving
        log = self._consensus.log
        space.update(volume, self.members.all, log.last_index, pending, self._backlog, is_counted)
        floor = volume.reserve + space.reserved_by_all()
        set_disk_floor(self._local, floor)
        set_disk_floor(self.replica.engine, volume.reserve)
        set_disk_floor(self.state.eventual.engine, max(floor, volume.free - space.room()))
        self._volume.review(volume, space.wanted(), log.first_index)
        self._discard_for_space(volume)

    def _backlog(self, volume: Measurement) -> int:
        """Return the bytes that a member needs for the entries that follow its measurement."""
        log = self._consensus.log
        if volume.room() > 8 * COPIES * log.size:  # the bound will do
            return COPIES * log.size
        entries = log.entries_from(max(volume.applied, log.first_index) + 1)
        return COPIES * sum(len(each.command) for each in entries)

    # --- the Raft log ---

    def _discard_for_space(self, volume: Measurement) -> None:
        """Compact the log if it is too large for the volume.

        The entries that a running member lacks remain, until half of the reserve is used.
        """
        consensus, log = self._consensus, self._consensus.log
        retained = self._volume.retention(volume, log.size)
        is_waiting = consensus.compaction.target or steady_clock() < self._next_discard
        if log.size <= 2 * retained or is_waiting:
            return
        self._next_discard = steady_clock() + DISCARD_INTERVAL
        kept = consensus.last_applied - (log.last_index - log.count_within(retained))
        if volume.room(Tier.HEADROOM) < 0:
            consensus.compaction.start(max(kept, 0), 0)
        else:
            lacking = consensus.last_applied - self.space.least_applied()
            consensus.compaction.start(max(kept, lacking, 0))

    def _free_space(self) -> None:
        """Reclaim garbage, and discard most applied entries. Requires: Raft has stopped."""
        self._volume.reclaim_all()
        self._log_store.sync()
        log = RaftLog(self._log_store)
        retained = self._volume.retention(self._volume.measure(), log.size)
        index = min(self.state.applied[0], log.last_index - log.count_within(retained))
        if index > log.first_index:
            self.state.flush()
            log.compact(index)
            log.sync()
            self._volume.reclaim_all()
