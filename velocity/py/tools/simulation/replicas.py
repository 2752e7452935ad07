"""Simulates calls to quorum and strong collections on unequal nodes, and compares the replicas.

The replicas, their files and the write path are real. The Raft log is a list, since world.py
simulates Raft. Calls overlap without threads: while one waits, the world takes further steps, in
which the other nodes run calls of their own.
"""

import random
import tempfile
from collections import Counter
from collections.abc import Callable, Iterator
from contextlib import ExitStack, contextmanager
from types import SimpleNamespace
from typing import Any
from unittest.mock import patch

from velocity._core.engine import set_fixed_time
from velocity.py.api.database import VelocityDB
from velocity.py.api.queue import job, late_claims, queue, schedules, state, transactional
from velocity.py.api.queue.arguments import SECONDS_MAX
from velocity.py.cluster.node.space import Report
from velocity.py.cluster.raft.entries import CallBatch, pack
from velocity.py.cluster.raft.members import Members
from velocity.py.cluster.raft.versions import NEWEST
from velocity.py.cluster.state.fences import FENCE
from velocity.py.cluster.state.operations import Pause
from velocity.py.cluster.state.replica import Failure, Reply
from velocity.py.cluster.state.steps import Progress
from velocity.py.cluster.writes import contention
from velocity.py.cluster.writes import steps as proposed_steps
from velocity.py.tools.simulation.contents import compare, contents_of
from velocity.py.tools.simulation.disks import InvariantViolation
from velocity.py.tools.simulation.extremes import DEFAULTS
from velocity.py.tools.simulation.job_ledger import LEASE, JobLedger
from velocity.py.tools.simulation.ledger import Ledger
from velocity.py.tools.simulation.queue_workload import QueueWorkload
from velocity.py.tools.simulation.replica_node import ReplicaNode
from velocity.py.tools.simulation.volumes import SIZES, SPACIOUS, BulkWorkload
from velocity.py.tools.simulation.workload import OF_A_NODE, Workload, create_collections
from velocity.py.values.clock import fixed_time
from velocity.py.wire.values import encoded

SECOND = 1_000_000_000
EPOCH = 1_700_000_000 * SECOND
SKEWS = 0, 3600 * SECOND, -90 * SECOND
SETTINGS: tuple[dict[str, Any], ...] = (
    {"storage_mode": "hybrid"},
    {"storage_mode": "memory-first", "max_memory": 500_000},
    {"storage_mode": "persistent", "cache_size": 1},
)
OVERLAP = 0.2  # the probability that the world takes another step while a call waits
FAULT_RATE = 0.02  # of each way in which a proposal fails
SESSION, FENCED_SESSION = 1, 2
FILL_PART = 8  # a schedule ends with this part of its steps again, on small volumes
EXPIRY_STEPS_MAX = 100  # at the end of a schedule
COMPARE_INTERVAL = 250  # steps between two comparisons of all contents


class ReplicaWorld:
    """One schedule. The same size and seed give the same run."""

    def __init__(self, size: int, seed: int) -> None:
        self._seed, self._random = seed, random.Random(seed)
        names = tuple(f"n{number}" for number in range(1, size + 1))
        self.members = Members(names, version=NEWEST)
        self.now = EPOCH  # the cluster's time
        self.log: list[bytes] = []
        self.count: Counter[str] = Counter()
        self.workload = Workload(seed, without=OF_A_NODE)
        self.agreed: dict[str, tuple[str, Any]] = {}  # the first node with a result, and that
        self._pending: list[bytes] = []  # the calls of the next entry
        self._nodes: list[ReplicaNode] = []
        self._calling: list[ReplicaNode] = []  # the nodes in a call; the last one is running
        self._has_faults = False  # also whether calls overlap
        self._fault_rate = FAULT_RATE
        self._steps = 0
        self._bulk: BulkWorkload | None = None  # while the disks are being filled
        self._is_exchanging = False

    def run(self, steps: int) -> None:
        """Raises InvariantViolation."""
        with ExitStack() as stack:
            self.directory = stack.enter_context(tempfile.TemporaryDirectory(prefix="velocity-"))
            # The write path draws from the global generator, and measures its attempts.
            stack.callback(random.setstate, random.getstate())
            random.seed(self._seed)
            stack.enter_context(patch.object(contention, "steady_clock", lambda: self.now / SECOND))
            timer = SimpleNamespace(sleep=self._sleep)
            stack.enter_context(patch.object(proposed_steps, "time", timer))
            self._seed_queues(stack)
            stack.callback(self._close)
            for number, name in enumerate(self.members.voters):
                settings, skew = SETTINGS[number % len(SETTINGS)], self._random.choice(SKEWS)
                settings = {**settings, "default": DEFAULTS[(number + self._seed) % len(DEFAULTS)]}
                self._nodes.append(ReplicaNode(self, name, settings, skew))
            self.exchange_reports()
            self._call(self._nodes[0], self._create)
            self._has_faults = True
            while self._steps < steps:
                end = min(steps, self._steps + COMPARE_INTERVAL)
                while self._steps < end:
                    self._step()
                self._compare()
            self._fill_disks(steps // FILL_PART)
            self._finish()

    def _seed_queues(self, stack: ExitStack) -> None:
        """Replace their random ids, real time and timer thread. Claims also run the schedules."""
        replacements = {
            "new_token": self._new_token,
            "new_job_id": lambda: self._random.randbytes(16).hex(),
            "is_late": lambda lease, began: self.injects("late claims"),
            "keep_timer": lambda state: None,
        }
        stack.enter_context(patch.object(schedules, "logger"))  # a full node postpones them
        stack.enter_context(patch.object(state.QueueState, "claim_token", self._new_token))
        for module in job, late_claims, queue, state, transactional:
            for name in vars(module).keys() & replacements:
                stack.enter_context(patch.object(module, name, replacements[name]))

    def _new_token(self) -> int:
        return self._random.getrandbits(63)

    def _create(self, db: VelocityDB) -> None:
        create_collections(db)
        self._ledger = Ledger(db)
        self._jobs = JobLedger(db, self._random, lambda: self.now)
        self.queue_workload = QueueWorkload(db, self._seed)

    def _fill_disks(self, steps: int) -> None:
        """Write to small and unequal volumes, and then free them."""
        self._has_faults = False
        bulk = self._call(self._nodes[0], lambda db: BulkWorkload(db, self._random))
        self._resize_volumes(lambda: self._random.choice(SIZES))
        self._bulk, self._has_faults, end = bulk, True, self._steps + steps
        while self._steps < end:
            self._step()
        self._bulk, self._has_faults = None, False
        self.count["refused writes"] += bulk.refused
        for call in bulk.free, bulk.check_room:
            for node in self._nodes:  # a real node's admission would wait for this
                node.apply()
            self._call(self._nodes[0], call)
        self._resize_volumes(lambda: SPACIOUS)

    def _resize_volumes(self, size: Callable[[], int]) -> None:
        for node in self._nodes:
            node.apply()
            node.volume.size = size()
        self.now += SECOND  # so that every node reports
        self.exchange_reports()

    def _finish(self) -> None:
        """End the faults. Once all leases and delays have passed, every job must finish."""
        self._has_faults = False
        for drain, seconds in (self._jobs.drain, LEASE), (self.queue_workload.drain, SECONDS_MAX):
            self.now += (seconds + 1) * SECOND
            if unfinished := self._drain(self._nodes[0], drain):
                raise InvariantViolation(f"{unfinished} did not finish after all faults ended")
        self._call(self._nodes[0], self._jobs.check)
        self._compare()

    def _drain(self, leader: ReplicaNode, drain: Callable[[VelocityDB], list[str]]) -> list[str]:
        """Take turns with expiry: the next job of a key waits until an expired one is removed."""
        for _ in range(EXPIRY_STEPS_MAX):
            unfinished: list[str] = self._call(leader, drain)
            if not (unfinished and self._call(leader, lambda _: leader.replica.has_expired())):
                break
            self._expire_some(leader)
        return unfinished

    def _expire_some(self, leader: ReplicaNode) -> None:
        self.propose(self._call(leader, lambda _: leader.expiry_step()))
        self.commit()

    def _close(self) -> None:
        for node in self._nodes:
            node.replica.close()

    def _step(self) -> None:
        self._steps += 1
        self.now += self._random.randrange(SECOND // 50)
        node = self._random.choice([each for each in self._nodes if each not in self._calling])
        roll = self._random.random()
        if self._bulk is not None:
            self._step_on_small_volumes(node, self._bulk)
        elif roll < 0.01 and not self._calling:
            self.now += self._random.randrange(2 * LEASE * SECOND)
        elif roll < 0.74:
            calls = self.workload.call, self.queue_workload.call, self._jobs.call
            self._call(node, self._random.choices(calls, (3, 2, 1))[0])
            self.count["calls"] += 1
        elif roll < 0.87:
            with patch.object(self, "_fault_rate", 0):  # unknown outcomes would hide a wrong sum
                self._call(node, lambda db: self._ledger.increment(db, self._random))
            self.count["calls"] += 1
        elif roll < 0.9:
            self._call(node, self._ledger.check)
        elif roll < 0.95:
            node.apply(self._random.randint(1, 3))
        elif roll < 0.97:
            self._expire_some(node)
        elif roll < 0.98:
            self.log.append(self._random.choice(self.log[-5:]))  # a retried proposal
        else:
            self._disturb(node)

    def _step_on_small_volumes(self, node: ReplicaNode, bulk: BulkWorkload) -> None:
        if self._random.random() < 0.3:  # otherwise the node has outdated reports
            self.exchange_reports()
        self._call(node, bulk.call)

    def _disturb(self, node: ReplicaNode) -> None:
        """Each of these changes the node's files, or the order in which its indexes were built."""
        source = max(self._nodes, key=lambda each: each.replica.applied)
        roll = self._random.random()
        if roll < 0.15:
            node.replica.db.compact()
        elif roll < 0.5 and source is not node:
            node.install_snapshot(source)
            self.count["snapshots"] += 1
        else:
            node.restart(loses_writes=self._random.random() < 0.5)
            self.count["crashes"] += 1

    def _compare(self) -> None:
        for node in self._nodes:
            node.apply()
        self.count["events"] += compare({it.name: contents_of(it.replica) for it in self._nodes})
        self._call(self._nodes[0], self._ledger.check)

    # --- calls and their clocks ---

    def _call(self, node: ReplicaNode, call: Callable[[VelocityDB], Any]) -> Any:
        self._calling.append(node)
        self._set_clocks()
        try:
            return call(node.db)
        finally:
            self._calling.pop()
            _release_clocks()

    def _set_clocks(self) -> None:
        """Expressions and new ids use the node's wall clock, and expiry the cluster's time."""
        self.now += 1000
        fixed_time(self.now + self._calling[-1].skew).__enter__()
        set_fixed_time(self.now)

    @contextmanager
    def outside_calls(self) -> Iterator[None]:
        """Suspend the clocks of the running call, if there is one."""
        _release_clocks()
        yield
        if self._calling:
            self._set_clocks()

    def _sleep(self, seconds: float) -> None:
        """Let the cluster's time pass, so that the preparation of a suspended call times out."""
        with self.outside_calls():
            self.now += int(seconds * SECOND)

    def interleave(self) -> None:
        """Let other nodes act while a call waits, unless it has paused their proposals."""
        idle = len(self._calling) < len(self._nodes)
        if self._has_faults and idle and not self._calling[-1].writes.holder:
            with self.outside_calls():
                while self._random.random() < OVERLAP:
                    self._step()

    # --- the log ---

    def propose(self, call: bytes) -> tuple[int, int]:
        """Add a call to the next entry. Return the batch's number and the position in it."""
        self._pending.append(call)
        return self.count["entries"] + 1, len(self._pending) - 1

    def commit(self) -> None:
        if self._pending:
            self.count["entries"] += 1
            self.now += 1000
            number, calls, self._pending = self.count["entries"], self._pending, []
            if self.injects("resent entries"):
                self._append(SESSION, number, calls, is_late=True)
            self._append(SESSION, number, calls)

    def commit_too_late(self, call: bytes) -> None:
        """Append a call after its deadline, or after a fence of its session."""
        if is_fenced := self._random.random() < 0.5:
            self.propose(encoded({"method": FENCE, "args": [FENCED_SESSION, 0]}))
        self.commit()
        self.count["entries"] += 1
        session = FENCED_SESSION if is_fenced else SESSION
        self._append(session, self.count["entries"], [call], is_late=not is_fenced)

    def _append(self, session: int, number: int, calls: list[bytes], is_late: bool = False) -> None:
        margin = self._random.choice([0, -SECOND] if is_late else [1, SECOND])
        batch = CallBatch(session, number, number, self.now, calls)
        self.log.append(pack(batch._replace(deadline=self.now + margin)))

    def injects(self, fault: str) -> bool:
        """Decide whether a proposal has this fault, and count it."""
        is_injected = self._has_faults and self._random.random() < self._fault_rate
        self.count[fault] += is_injected
        return is_injected

    # --- disk space ---

    def exchange_reports(self) -> None:
        """Let every node send its report, and then take in those of the others."""
        if not self._is_exchanging:
            with patch.object(self, "_is_exchanging", True):
                for node in 2 * self._nodes:
                    node.update_space()

    def send_report(self, sender: str, recipient: str, report: Report) -> None:
        self._nodes[self.members.all.index(recipient)].space.on_report(sender, report)

    # --- invariants ---

    def check_replies(self, node: str, batch: CallBatch, replies: list[Reply]) -> None:
        if batch.time >= batch.deadline or batch.session == FENCED_SESSION:
            raise InvariantViolation(
                f"batch {batch.number} was applied after its deadline or fence"
            )
        for position, reply in enumerate(replies):
            if type(reply) not in (Pause, Progress):
                value = type(reply.error).__name__ if type(reply) is Failure else reply
                self.agree(node, f"reply {position} of batch {batch.number}", repr(value))

    def agree(self, node: str, what: str, value: Any) -> None:
        """Raise InvariantViolation if another node, or an earlier replay, had another result."""
        first, expected = self.agreed.setdefault(what, (node, value))
        if value != expected:
            raise InvariantViolation(
                f"{what} was {expected!s:.300} on {first}, but is {value!s:.300} on {node}"
            )


def _release_clocks() -> None:
    fixed_time(0).__exit__()
