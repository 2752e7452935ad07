"""How a node stops: for a full disk until there is space again, and on request after a handover.

Admission keeps the cluster's own writes from filling a disk. A node whose disk is full nevertheless
stops like a failed one, and is dead to its peers. It frees what it can, and resumes with a new Raft
instance that starts from the stored log and state, as after a crash.
"""

import math
import threading
import time
from collections.abc import Callable
from contextlib import suppress
from functools import partial
from typing import Any

from velocity._core.errors import DatabaseClosedError, StorageError, UnavailableError
from velocity._core.loggers import logger
from velocity._core.waiting import steady_clock
from velocity.py.cluster.node.disk import SpaceKeepingNode
from velocity.py.cluster.node.proposals import EXPIRE, ProposalQueue
from velocity.py.cluster.node.readers import ReadQueue
from velocity.py.cluster.raft.log import RaftLog
from velocity.py.embedded.backend import engine_of
from velocity.py.records.position import Position
from velocity.py.runtime.files import DISK_FULL
from velocity.py.runtime.threads import no_op

HANDOVER_POLL = DISCARD_POLL = 0.005  # seconds
MAJORITY_WAIT = 5.0  # seconds until compact() continues without the cluster
# Seconds between two checks for space. The interval doubles if the disk fills again within RELAPSE
# seconds, as it does when a snapshot is larger than the free space.
SPACE_POLL, SPACE_POLL_MAX, RELAPSE = 0.5, 8.0, 60.0


def is_disk_full(error: BaseException) -> bool:
    return isinstance(error, OSError) and error.errno in DISK_FULL


class ManagedNode(SpaceKeepingNode):
    """A node that hands over before it closes, outlasts a full disk and reports a hung one.

    `failure` is set and `on_failure` is called after either kind of error. `fatal` tells which.
    """

    def __init__(self, *args: Any, **kwargs: Any) -> None:
        self._suspension: str | None = None  # the last `failure` that a full disk caused
        self.on_resume: Callable[[], object] = no_op
        self.closing = threading.Event()
        self._resuming = threading.Lock()
        self._extra_threads: dict[str, Callable[[], None]] = {}  # started again on resuming
        self._space_poll, self._resumed_at = SPACE_POLL, -math.inf
        super().__init__(*args, **kwargs)

    @property
    def fatal(self) -> bool:
        """Whether the node has stopped for good."""
        return self.failure not in (None, self._suspension)

    def _start(self, cluster: Any, log: RaftLog, *args: Any) -> None:
        self._restart = partial(self._start_again, cluster, *args)
        super()._start(cluster, log, *args)

    def start_thread(self, name: str, target: Callable[[], None]) -> None:
        self._extra_threads[name] = target
        super().start_thread(name, target)

    # --- progress, which other threads can observe while the disk hangs ---

    def log_position(self) -> Position:
        """Return the last entry that this node has, committed or not."""
        last = self._consensus.log.entries[-1]
        index, term = self.replica.applied  # a snapshot reaches the replica first
        return Position(self.members.cluster, *max((last.term, last.log_index), (term, index)))

    def applied_position(self) -> Position:
        index, term = self.replica.applied
        return Position(self.replica.members.cluster, term, index)

    def describe_stall(self) -> str | None:
        """Return a message if Raft or the applying of entries has been blocked for too long."""
        limit = self._consensus.timing.failure_timeout
        if self._stopped is not None or not self._last_tick:
            return None
        if (seconds := steady_clock() - self._last_tick) > limit:
            problem = "Raft has been blocked"
        elif (seconds := self._consensus.applier.delay()) > 2 * limit:
            problem = "committed entries have been waiting"
        else:
            return None
        return (
            f"node {self.name!r} is stalled at {self.applied_position()}: {problem} for "
            f"{seconds:.0f} seconds. Check its disk and its load, or use another node"
        )

    def describe_outage(self) -> str:
        return self.describe_stall() or super().describe_outage()

    # --- compact() ---

    def erase_log(self, timeout: float) -> int:
        """Erase the entries that were committed before this call, and return the bytes freed.

        If the cluster is unavailable, they remain and a warning is logged.
        """
        deadline, done = steady_clock() + timeout, threading.Event()
        try:
            self.read_barrier(min(timeout / 2, MAJORITY_WAIT))
            index = self.replica.applied[0]
            self.write(EXPIRE, timeout)  # the entry that remains, for the cluster's clock
        except UnavailableError as error:
            logger.warning("compact() has kept the Raft log: %s", error)
            return 0
        while not done.is_set() and steady_clock() < deadline:
            self._check_running()
            self._enqueue(self._discard_entries, index, done)
            done.wait(DISCARD_POLL)
        if not done.is_set():
            logger.warning("compact() has kept the Raft log: a node is still catching up")
        return self._log_store.reclaim()

    def _discard_entries(self, index: int, done: threading.Event) -> None:
        consensus = self._consensus
        if consensus.log.first_index >= index:
            self._log_store.sync()
            done.set()
        elif not consensus.compaction.target and not self._is_sending(index):
            consensus.compaction.start(max(0, consensus.last_applied - index))

    def _is_sending(self, index: int) -> bool:
        """Whether a connected follower lacks this entry, and would then need a snapshot."""
        return self._consensus.is_leader and any(
            self._consensus.match_index(name) < index
            for name in self.members.all
            if name != self.name and not self.transport.error_for(name)
        )

    # --- closing ---

    def prepare_to_close(self) -> None:
        """Stop resuming, and transfer the leadership. The peers must still be connected."""
        self.closing.set()
        with self._resuming:
            successor = self._successor()
        if successor is None:
            return
        deadline = steady_clock() + self._consensus.timing.election_timeout
        while steady_clock() < deadline and not self.transport.error_for(successor):
            if self._stopped is not None or self.leader not in (None, self.name):
                return
            if self.leader == self.name:
                self.request_change("lead", successor, {})
            time.sleep(HANDOVER_POLL)

    def _successor(self) -> str | None:
        """Return the connected healthy voter with the longest log, if this node is the leader."""
        consensus = self._consensus
        if self._stopped is not None or self.leader != self.name:
            return None
        able = [
            name
            for name in self.members.voters
            if name != self.name
            and not self.transport.error_for(name)
            and consensus.membership._is_fit(name)
        ]
        heard = consensus.membership.last_heard
        return max(able, key=lambda n: (consensus.match_index(n), heard.get(n, 0)), default=None)

    def close(self) -> None:
        self.closing.set()
        with self._resuming:
            pass  # wait for a restart that has begun
        try:
            super().close()
        except StorageError as error:
            for part in (self.state.eventual, self.state.replica, self._log_store):
                with suppress(StorageError):
                    part.close()
            if not self._is_temporary(error):  # else the next start replays more of the log
                raise

    # --- while the node is stopped ---

    def accept_peer(self, hello: dict[str, Any]) -> Any:
        self._check_reachable()
        return super().accept_peer(hello)

    def receive(self, *args: Any) -> None:
        self._check_reachable()
        super().receive(*args)

    def _check_reachable(self) -> None:
        """Close a peer's connection. The next Raft instance needs a new handshake."""
        if self.failure:
            raise ConnectionAbortedError(self.failure)

    def check_serving(self) -> None:
        if self.failure:
            raise self.unavailable("not-applied")
        super().check_serving()

    # --- errors ---

    def report_error(self, error: Exception) -> None:
        """Stop the node after an error on a thread that is not its own."""
        with self._drive_lock:
            if self._stopped is None:
                self._on_error(error)

    def _on_error(self, error: Exception) -> None:
        if not self._is_temporary(error):
            super()._on_error(error)
        elif not self.failure:
            self._suspension = self.failure = (
                f"node {self.name!r} is suspended until its disk has free space: {error}"
            )
            logger.error("%s", self.failure)
            self._stop(self.failure)

    def _is_temporary(self, error: Exception) -> bool:
        """A sync can also fail for lack of space, but then written data may be lost."""
        return is_disk_full(error) and not self.fatal and not self._problems("log")

    def _problems(self, check: str) -> list[str]:
        """Return the failures of one health check in the node's open engines."""
        results = []
        for db in (self._log_store._db, self.state.replica.db, self.state.eventual):
            with suppress(DatabaseClosedError):
                results.append(engine_of(db).health()[check])
        return [each for each in results if each != "ok"]

    # --- resuming, on the helper thread of the stopped Raft instance ---

    def _run_helper(self) -> None:
        super()._run_helper()
        if self.failure and not self.fatal:
            self._join_threads()
            self._wait_for_space()

    def _wait_for_space(self) -> None:
        relapsed = steady_clock() < self._resumed_at + RELAPSE
        self._space_poll = min(2 * self._space_poll, SPACE_POLL_MAX) if relapsed else SPACE_POLL
        has_freed = False
        while not self.fatal:
            try:
                self.state.snapshots.on_disk_full()
                has_freed = has_freed or self._try_to_free_space()
                if self.closing.wait(self._space_poll) or self._try_to_resume():
                    return
            except Exception as error:
                self._on_error(error)
        self.on_failure()

    def _try_to_free_space(self) -> bool:
        try:
            self._free_space()
        except StorageError as error:
            if not self._is_temporary(error):
                raise
            return False
        return True

    def _try_to_resume(self) -> bool:
        if failed := self._problems("log"):
            raise StorageError(failed[0])
        with self._resuming:
            if self.closing.is_set() or self._problems("disk"):
                return False
            self._resumed_at = steady_clock()
            self._restart()
        logger.warning("node %s has resumed: its disk has free space again", self.name)
        return True

    def _start_again(self, cluster: Any, *args: Any) -> None:
        self._consensus.step_down()  # a late request to it must not append to the log
        self._log_store.sync()
        self.state.reload()
        self.writes = ProposalQueue(self._driver_wakeup.end, self._error_for, self._recall)
        self.reads = ReadQueue(self._helper_wakeup.end, self._error_for)
        self._inbox.clear()
        self._known_members, self._threads = None, [threading.current_thread()]
        super()._start(cluster, RaftLog(self._log_store), *args)

    def _start_threads(self, helper: Callable[[], None]) -> None:
        resumes, self.failure, self._stopped = self.failure, None, None
        self._stopping.clear()
        if resumes:
            self.on_resume()
        for name, target in self._extra_threads.items():
            super().start_thread(name, target)
        super()._start_threads(helper)
