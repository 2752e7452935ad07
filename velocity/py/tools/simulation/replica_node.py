"""A simulated node with a real replica and the real write path, on a modelled Raft log."""

import os
import shutil
from functools import partial
from typing import Any, cast

from velocity._core.errors import UnavailableError
from velocity._core.waiting import PendingRequest
from velocity.py.api.collection import Collection
from velocity.py.api.database import VelocityDB
from velocity.py.cluster.node.disk import COPIES
from velocity.py.cluster.node.node import Node
from velocity.py.cluster.node.space import ClusterSpace, Measurement
from velocity.py.cluster.raft.entries import CallBatch, unpack
from velocity.py.cluster.replicated import ReplicatedBackend
from velocity.py.cluster.state.operations import Pause
from velocity.py.cluster.state.replica import Failure, Replica, Reply
from velocity.py.cluster.writes.steps import removal_of
from velocity.py.config.settings import Config
from velocity.py.tools.simulation.disks import InvariantViolation
from velocity.py.tools.simulation.volumes import ModelledVolume

START = 1  # the applied index of a new replica


class ModelledProposals:
    """The part of ProposalQueue that calls use. The world enforces pauses."""

    holder: str | None = None

    def exempt(self, holder: str, payload: bytes) -> None:
        """Do nothing: only the holder runs during a pause."""

    def wake_if_due(self) -> None:
        """Do nothing: there is no driver."""

    def calls(self) -> list[PendingRequest]:
        """A node runs one call at a time, so no other is pending."""
        return []


class ModelledBackend(ReplicatedBackend):
    """Like NodeBackend, it also finds a collection that is newer than the replica."""

    def collection(self, name: str) -> Collection:
        if name not in self.node.replica.db:
            self.node.read_barrier(self.config.timeout)
        return super().collection(name)


class ReplicaNode:
    """The part of Node that ReplicatedBackend uses. The world advances while a call waits."""

    divergence = failure = left = None

    def __init__(self, world: Any, name: str, settings: dict[str, Any], skew: int) -> None:
        self.world, self.name, self._settings = world, name, settings
        self.skew = skew  # of its wall clock, in ns
        self.members = world.members
        self._directory = os.path.join(world.directory, name)
        self.volume = ModelledVolume(name, lambda: self.replica)
        send = partial(world.send_report, name)
        self.space = ClusterSpace(name, 0, world.exchange_reports, send, lambda: world.now / 1e9)
        self._open()

    def _open(self) -> None:
        self.writes = ModelledProposals()
        self._replies: dict[tuple[int, int], Reply] = {}  # by batch number and position
        self.replica = Replica(
            self._directory, self._settings, self.members, START, self._on_applied
        )
        config = Config(default=self._settings["default"])
        self.db = VelocityDB(backend=ModelledBackend(cast(Node, self), config))

    def apply(self, count: int | None = None) -> None:
        """Apply `count` more entries, or all."""
        with self.world.outside_calls():
            for data in self.world.log[self.replica.applied[0] - START :][:count]:
                index = self.replica.applied[0] + 1
                with self.volume.applying(index, data):
                    self._apply_entry(index, data)
                self.check_checksum()

    def _apply_entry(self, index: int, data: bytes) -> None:
        try:
            self.replica.apply(index, 1, unpack(data), self.members)
        except Exception as error:  # it must not pass for the rejection of a call
            raise InvariantViolation(f"entry {index} stops {self.name}: {error}") from error

    def update_space(self) -> None:
        size, used, applied = self.volume.size, self.volume.used, self.replica.applied[0]
        volume = Measurement(size - used, applied, size, used, 0, applied)
        last_index = START + len(self.world.log)
        self.space.update(volume, self.members.all, last_index, 0, self._backlog)

    def _backlog(self, volume: Measurement) -> int:
        return COPIES * sum(map(len, self.world.log[volume.applied - START :]))

    def expiry_step(self) -> bytes:
        """Return the call with which this node would remove expired documents as the leader."""
        return removal_of(self.replica.steps.list_expired()[0])

    def check_checksum(self) -> None:
        what = f"the checksum at index {self.replica.applied[0]}"
        self.world.agree(self.name, what, self.replica.checksum())

    def _on_applied(self, batch: CallBatch, replies: list[Reply]) -> None:
        self.world.check_replies(self.name, batch, replies)
        for position, reply in enumerate(replies):
            self._replies[batch.number, position] = reply
            if type(reply) is Pause:
                self.writes.holder = reply.holder if reply.seconds else None

    def restart(self, loses_writes: bool) -> None:
        """Restart. With `loses_writes`, the files are as they were at the previous restart."""
        self.replica.close()
        image = f"{self._directory}.image"
        source, target = (image, self._directory) if loses_writes else (self._directory, image)
        shutil.rmtree(target, ignore_errors=True)
        if os.path.exists(source):
            shutil.copytree(source, target)
        self._open()
        self.check_checksum()

    def install_snapshot(self, source: ReplicaNode) -> None:
        path = f"{self._directory}.snapshot"
        source.replica.set_clock(self.world.now)
        source.replica.db.backup(path)
        self.replica.install(path)
        os.unlink(path)
        self.writes = ModelledProposals()
        self.check_checksum()

    # --- the interface of Node ---

    def now(self) -> int:
        return int(self.world.now)

    def unavailable(self, outcome: str) -> UnavailableError:
        return UnavailableError("the call has timed out", outcome)

    def lag(self) -> float:
        return 0.0

    def check_serving(self) -> None:
        """Do nothing: a simulated node always serves."""

    def can_read_locally(self) -> bool:
        return False

    def read_barrier(self, timeout: float, document: Any = None) -> None:
        self.apply()
        self.world.interleave()

    before_read = read_barrier  # simulated calls have no RequestScope

    def write(self, payload: bytes, timeout: float, meanwhile: None = None) -> Reply:
        """Only `Queue.work`, which is not simulated, passes `meanwhile`."""
        self.world.interleave()  # between the evaluation and the proposal
        if self.world.injects("skipped entries"):
            self.world.commit_too_late(payload)
            raise self.unavailable("unknown")
        place = self.world.propose(payload)
        self.world.interleave()  # these calls join the entry
        self.world.commit()
        self.apply()
        if place not in self._replies:
            raise InvariantViolation(f"batch {place[0]} was in time, but was skipped")
        if self.world.injects("lost replies"):
            raise self.unavailable("unknown")
        reply = self._replies[place]
        if type(reply) is Failure:
            raise reply.error
        return reply

    def submit(self, queue: ModelledProposals, call: PendingRequest) -> None:
        self.world.propose(call.payload)
        self.world.commit()
        self.apply()
