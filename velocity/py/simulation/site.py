"""One node of a simulated cluster: its disks last, its consensus lives from start to crash."""

from __future__ import annotations

import random
from collections.abc import Callable
from typing import Any

from velocity.py.cluster.raft.consensus import Consensus
from velocity.py.cluster.raft.log import Journal
from velocity.py.cluster.raft.members import Members
from velocity.py.simulation.disks import LogDisk, StateDisk


class Died(Exception):
    """The node's process ended here."""


class Quick(Consensus):
    def __dir__(self) -> list[str]:
        return []  # at each start the library looks for replicated methods


class Site:
    consensus: type[Consensus] = Quick
    journal = Journal
    machine_type = StateDisk

    def __init__(self, world: Any, name: str, members: Members, start: int) -> None:
        self.world, self.name = world, name
        self.log = LogDisk(members, start)
        self.log.step = self.step
        self.machine = self.machine_type(members, start, self.step, self._applied)
        self.node: Consensus | None = None
        self.fuse = 0  # it dies after so many more steps; 0: not
        self.speed = world.random.uniform(0.96, 1.04)  # of its clock
        self.offset = world.random.uniform(0, 1000)
        self.asleep = 0.0  # until when
        self.held: list[Any] = []  # what came in the meantime
        self.gone = False  # removed and stopped for good

    def clock(self) -> float:
        return float(self.offset + self.world.now * self.speed)

    def step(self) -> None:
        if self.fuse:
            self.fuse -= 1
            if not self.fuse:
                raise Died

    def start(self) -> None:
        rng = random.Random(self.world.random.random())
        journal = self.journal(self.log)
        self.node = self.consensus(
            self.name,
            journal,
            self.machine,
            self._post,
            self.clock,
            rng,
            self.world.timing,
            self.world.size,
        )

    def _post(self, to: str, message: dict[str, Any]) -> None:
        self.step()
        self.world.post(self.name, to, message)

    def _applied(self, *entry: Any) -> None:
        self.world.applied(self, *entry)

    def crash(self) -> None:
        choose = self.world.random.randrange
        self.node, self.fuse = None, 0
        self.log.settle(choose(len(self.log.fresh) + 1))
        self.machine.settle(choose(len(self.machine.fresh) + 1))
        self.machine.live = self.machine.disk.copy()
        self.world.count["crashes"] += 1

    def do(self, call: Callable[..., Any], *values: Any) -> Any:
        """Run something on this node, which may die in it."""
        try:
            result = call(*values)
        except Died:
            self.crash()
            return None
        self.world.watch(self)
        return result
