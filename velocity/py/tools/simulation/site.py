"""A simulated node. Its storage survives a crash, and its Raft instance does not."""

import random
from collections.abc import Callable
from typing import Any

from velocity.py.cluster.raft.applier import Applier
from velocity.py.cluster.raft.consensus import Consensus
from velocity.py.cluster.raft.log import RaftLog
from velocity.py.cluster.raft.members import Members
from velocity.py.cluster.raft.messages import Message
from velocity.py.tools.simulation.disks import SimulatedLogStore, SimulatedStateMachine


class Crashed(Exception):
    """The node's process crashes at this point."""


class ShortBacklog(Applier):
    backlog_entries = 6


class SimulatedConsensus(Consensus):
    component_types = tuple(  # type: ignore[assignment]
        ShortBacklog if each is Applier else each for each in Consensus.component_types
    )


class SimulatedNode:
    consensus: type[Consensus] = SimulatedConsensus
    log_type = RaftLog
    machine_type = SimulatedStateMachine

    def __init__(self, world: Any, name: str, members: Members, start: int) -> None:
        self.world, self.name = world, name
        self.log_store = SimulatedLogStore(members, start)
        self.log_store.step, self.log_store.on_sync = self.step, self._on_sync
        self.machine = self.machine_type(members, start, self.step, self._applied)
        self.node: Consensus | None = None
        self.crash_countdown = 0  # steps until it crashes; 0 for never
        self.speed = 1 + world.random.uniform(-world.drift, world.drift)  # clock rate
        self.offset = world.random.uniform(0, 1000)
        self.paused_until = 0.0
        self.stalled_until = 0.0  # the applying thread is busy with a long task
        self.hung_until = 0.0  # no sync returns earlier
        self.blocked_until = 0.0  # Raft is waiting for such a sync
        self.held: list[Any] = []  # messages that arrived during a pause
        self.stopped = False  # removed and stopped permanently

    def clock(self) -> float:
        return float(self.offset + self.world.now * self.speed)

    def step(self) -> None:
        if self.crash_countdown:
            self.crash_countdown -= 1
            if not self.crash_countdown:
                raise Crashed

    def start(self) -> None:
        rng = random.Random(self.world.random.random())
        log = self.log_type(self.log_store)
        self.node = self.consensus(
            self.name,
            log,
            self.machine,
            self._send,
            self.clock,
            rng,
            self.world.timing,
            self.world.size,
            self.world.stamp,
        )

    def hang_disk(self, seconds: float) -> None:
        self.hung_until = self.stalled_until = self.world.now + seconds

    def _on_sync(self) -> None:
        """The step continues at once, but its later messages leave only when the sync returns."""
        if self.hung_until > self.world.now:
            self.paused_until = self.blocked_until = self.hung_until
            self.world.count["hung syncs"] += 1

    def apply(self, count: int) -> None:
        """Let the applying thread run up to `count` tasks."""
        for _ in range(count):
            if self.node and self.node.applier.tasks and self.stalled_until <= self.world.now:
                self.do(self.node.applier.run_next)
                self.world.count["delayed tasks"] += 1

    def _send(self, to: str, message: Message) -> None:
        self.step()
        self.world.send(self.name, to, message)

    def _applied(self, *entry: Any) -> None:
        self.world.applied(self, *entry)

    def crash(self) -> None:
        choose = self.world.random.randrange
        self.node, self.crash_countdown = None, 0
        self.log_store.persist_first(choose(len(self.log_store.unsynced) + 1))
        self.machine.persist_first(choose(len(self.machine.unsynced) + 1))
        self.machine.live = self.machine.disk.copy()
        self.world.count["crashes"] += 1

    def do(self, call: Callable[..., Any], *values: Any) -> Any:
        """Run `call` on this node, which may crash during it."""
        try:
            result = call(*values)
        except Crashed:
            self.crash()
            return None
        self.world.check_leader(self)
        self.world.check_verdict(self)
        return result
