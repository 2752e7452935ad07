"""Supervisor: starts, replaces and kills the children of a worker. It runs no handler."""

import math
import os
import selectors
import signal
import time
from contextlib import ExitStack
from dataclasses import dataclass

from velocity._core.errors import ConfigError, VelocityError
from velocity._core.loggers import logger
from velocity._core.waiting import steady_clock
from velocity.py.api.queue.outages import Outage, is_transient
from velocity.py.platform.process import reap_adopted
from velocity.py.shared.delegate import InheritedDelegate
from velocity.py.shared.ownership import delegate_ownership
from velocity.py.supervisor.attempts import Attempt, Ending, Held, Progress, attempts_on
from velocity.py.supervisor.channel import (
    DELEGATE,
    FINISHED,
    NEXT,
    READY,
    STOPPING,
    SUSPECT,
    Message,
)
from velocity.py.supervisor.child import Child, how_it_ended
from velocity.py.supervisor.keeper import Keeper
from velocity.py.supervisor.location import open_location
from velocity.py.supervisor.orders import Orders, Report, Role
from velocity.py.supervisor.signals import forwarding_signals

INTERVAL = 0.1  # seconds between two checks of the children
EXIT_INTERVAL = 0.005  # the same while one of them is ending
WIND_DOWN = 2.0  # seconds from a time limit or from the end of the grace period until the kill
EXIT_TIMEOUT = 60.0  # seconds for the exit handlers and the threads of a child that has finished
IDLE_CRASH_PAUSE = 1.0  # seconds before a child is replaced that has crashed without a job
KILLED_STARTS_MAX = 5  # children in a row that a signal may kill while they start
RECOVERY_TIMEOUT = 60.0  # seconds for a last child to start, and to release the jobs of the others


@dataclass(frozen=True)
class Plan:
    module: str  # as for `Child`
    settings: Message  # for the children
    processes: int
    concurrency: int
    grace: float  # may be infinite


class Supervisor:
    """For the main thread."""

    def __init__(self, plan: Plan) -> None:
        self._plan = plan
        self._children: list[Child] = []
        self._delegates: list[InheritedDelegate] = []
        self._report: Report | None = None  # of the first child
        self._keeper: Keeper | None = None
        self._endings: list[Ending] = []  # for the next child, if there is no keeper
        self._is_exclusive = False  # whether the application can run in only one process at a time
        self._paused_until = 0.0  # no child starts before
        self._killed_starts = 0  # since a child was last ready
        self._is_stopping = False
        self._give_up_at = math.inf  # after a stop
        self._status = 0
        self._resources = ExitStack()
        self._selector = self._resources.enter_context(selectors.DefaultSelector())
        # Children end when the write end closes, which only this process has.
        self._lifeline, write_end = os.pipe()
        self._resources.callback(os.close, self._lifeline)
        self._resources.callback(os.close, write_end)

    def run(self) -> int:
        """Supervise until all children have exited, and return the exit code."""
        delegate_ownership()
        with forwarding_signals(self._children, self._on_stop_signal), self._resources:
            self._resources.callback(self._stop_delegates)
            try:
                self._start(Role.WORK)
                self._supervise()
                if self._endings:
                    self._give_up_at = steady_clock() + RECOVERY_TIMEOUT
                    self._start(Role.RECOVER)
                    self._supervise()
            finally:
                for child in self._children:
                    child.kill()
        return self._status

    def _supervise(self) -> None:
        while self._children or not self._is_stopping:
            self._receive(min([INTERVAL, *map(self._kill_if_due, self._children)]))
            for child in list(self._children):
                if (status := child.status()) is not None:
                    self._remove(child, status)
            reap_adopted([child.pid for child in self._children])
            if self._is_stopping:
                self._release_suspects()
            else:
                self._start_missing()

    # --- starting ---

    def _start(self, role: Role) -> None:
        child = Child(self._plan.module, role, self._plan.concurrency, self._lifeline)
        for other in self._children:
            other.had_company |= other.report is None
            child.had_company = True
        self._children.append(child)
        self._selector.register(child.channel, selectors.EVENT_READ, child)
        child.send(self._plan.settings)
        if self._is_stopping and role is not Role.RECOVER:  # the signal has just missed it
            child.signal(signal.SIGTERM)

    def _start_missing(self) -> None:
        """The others wait for the first child, which reports the user's mistakes only once."""
        if self._report is None or steady_clock() < self._paused_until:
            return
        suspects = self._keeper.suspects if self._keeper else 0
        wanted = {
            Role.ISOLATE: min(suspects, self._plan.processes),
            Role.WORK: self._plan.processes,
        }
        for role, count in wanted.items():
            for _ in range(count - self._count(role)):
                if self._is_exclusive and (self._children or self._is_recovering()):
                    return
                self._start(role)

    def _count(self, role: Role) -> int:
        """A regular child that has finished is not replaced, because its exit ends the worker."""
        children = [child for child in self._children if child.role is role]
        return sum(role is Role.WORK or not child.is_finished for child in children)

    def _is_recovering(self) -> bool:
        return self._keeper is not None and self._keeper.is_recovering

    def _on_ready(self, child: Child, report: Report) -> None:
        if self._report is None:
            self._report = report
            self._keeper = self._open_keeper(report)
        child.report, self._killed_starts = report, 0
        has_keeper = self._keeper is not None
        orders = Orders(
            child.role, has_keeper, has_keeper and not self._is_exclusive, self._endings
        )
        child.send({"orders": orders})
        self._endings = []

    def _open_keeper(self, report: Report) -> Keeper | None:
        """Return None if only children can use the database."""
        if report.location is None:
            if self._plan.processes > 1:
                raise ConfigError(
                    "--processes requires a database that several processes can use. Open it with "
                    "share=True, or connect to a server"
                )
            return None
        outage = Outage("open the queue")
        while not self._is_stopping:
            try:
                with ExitStack() as opened:
                    db = opened.enter_context(open_location(report.location))
                    queue = db.queue(report.queue, create=False)
                    self._resources.enter_context(opened.pop_all())
            except VelocityError as error:
                if not is_transient(error):  # as for a backend that the user's module registers
                    logger.info("the supervisor cannot open the queue: %s", error)
                    break
                time.sleep(outage.delay_after(error))
            else:
                keeper = Keeper(queue._state, self._children)
                self._resources.callback(keeper.close)
                return keeper
        return None

    # --- messages ---

    def _receive(self, seconds: float) -> bool:
        """Handle what arrives within this time. Return False if nothing has."""
        events = self._selector.select(seconds)
        for key, _ in events:
            child = key.data
            try:
                for message in child.channel.receive_available():
                    self._handle(child, message)
            except EOFError:
                self._disconnect(child)
        return bool(events)

    def _disconnect(self, child: Child) -> None:
        if child.is_connected:
            child.is_connected = False
            self._selector.unregister(child.channel)

    def _handle(self, child: Child, message: Message) -> None:
        kind, keeper = message["kind"], self._keeper
        if kind == READY:
            self._on_ready(child, Report(*message["report"]))
        elif kind == STOPPING:
            child.is_stopping = True
        elif kind == FINISHED:
            child.finished_at = min(child.finished_at, steady_clock())
        elif kind == DELEGATE:
            for ended in [each for each in self._delegates if each.has_exited()]:
                self._delegates.remove(ended)
                ended.stop()
            descriptors = child.channel.descriptors
            self._delegates.append(InheritedDelegate(descriptors.popleft(), descriptors.popleft()))
        elif kind == SUSPECT and keeper is not None:
            child.handed_over.append(job := Held(*message["job"]))
            keeper.add_suspect(job)
        elif kind == NEXT and keeper is not None:
            child.send({"job": keeper.next_suspect()})

    # --- killing ---

    def _kill_if_due(self, child: Child) -> float:
        """Return the seconds until the child must be checked again."""
        if child.is_killed:
            return EXIT_INTERVAL
        now = steady_clock()
        due, reason = min(self._reasons_to_kill(child))
        time_left = due - now
        if time_left <= 0:
            logger.warning("killing process %d: %s", child.pid, reason)
            child.kill()
        return time_left if child.is_connected and time_left > 0 else EXIT_INTERVAL

    def _reasons_to_kill(self, child: Child) -> list[tuple[float, str]]:
        """Return each with the time from which it applies."""
        reasons = [(self._give_up_at + WIND_DOWN, "it has not stopped in time")]
        if child.is_finished:
            patience = WIND_DOWN if child.has_handlers() else EXIT_TIMEOUT
            reasons.append((child.finished_at + patience, "it has not exited in time"))
        if child.report is not None and not child.report.is_volatile:
            for attempt in attempts_on(child.scoreboard, INTERVAL):
                job = f"job {attempt.id!r} of {child.report.queue!r}"
                if attempt.progress == Progress.RUNNING:  # a settled job has no time limit
                    reasons.append((attempt.lease_end, f"{job} has lost its lease"))
                    reasons.append((self._end_of(attempt), f"{job} has exceeded its time limit"))
        return reasons

    def _end_of(self, attempt: Attempt) -> float:
        """Other jobs get time to finish, unless another process could claim this one meanwhile."""
        if self._keeper is None or self._keeper.has_overtime(attempt):
            return attempt.limit + WIND_DOWN
        return attempt.limit

    # --- exits ---

    def _remove(self, child: Child, status: int) -> None:
        while child.is_connected and self._receive(0):  # its last messages
            pass
        self._disconnect(child)
        child.channel.close()
        ending = child.ending(status)
        if ending is not None or not child.is_finished:
            child.signal_group(signal.SIGKILL)
        self._children.remove(child)
        if ending is not None:
            self._settle(ending)
        if child.report is None:
            self._on_failed_start(child, status)
        elif child.is_finished:
            is_expected = child.is_retired or child.role is Role.ISOLATE
            if status > 0 or not is_expected:  # it has had a signal or a permanent error
                self._stop(max(status, 0))
        elif not child.is_killed:
            logger.warning("process %d %s", child.pid, how_it_ended(status))
            if not child.has_handlers():
                self._paused_until = steady_clock() + IDLE_CRASH_PAUSE

    def _settle(self, ending: Ending) -> None:
        if self._keeper is not None:
            self._keeper.recover(ending)
        elif ending.claimant and not (self._report and self._report.is_volatile):
            self._endings.append(ending)  # a child that has finished has released its jobs

    def _on_failed_start(self, child: Child, status: int) -> None:
        """The child has printed its error."""
        if self._is_stopping and self._report is not None:
            return
        is_killed = status < 0 and -status not in (signal.SIGTERM, signal.SIGINT)
        if is_killed and self._report is not None and self._killed_starts < KILLED_STARTS_MAX:
            # Memory may be short, or a forwarded signal has preceded the module's handler.
            logger.warning("process %d %s while it was starting", child.pid, how_it_ended(status))
            self._killed_starts += 1
            self._paused_until = steady_clock() + IDLE_CRASH_PAUSE
            return
        if child.had_company and self._plan.processes == 1:  # its module may listen on a port
            logger.warning("cannot run two processes at once, so suspects delay the other jobs")
            self._is_exclusive = True
            for other in self._children:
                if other.role is Role.WORK:
                    other.is_retired = True
                    other.signal(signal.SIGTERM)
            return
        if not (child.is_finished or self._is_stopping):
            logger.error("process %d %s while it was starting", child.pid, how_it_ended(status))
        self._stop(128 - status if status < 0 else status)

    # --- stopping ---

    def _on_stop_signal(self, is_repeated: bool) -> None:
        self._begin_stop(0 if is_repeated else self._plan.grace)

    def _begin_stop(self, grace: float) -> None:
        self._is_stopping = True
        self._give_up_at = min(self._give_up_at, steady_clock() + grace)

    def _release_suspects(self) -> None:
        """Leave them to other workers, once no child would start them."""
        if self._keeper is not None and all(child.is_stopping for child in self._children):
            self._keeper.release_suspects()

    def _stop(self, status: int) -> None:
        """End the worker, because one of its children has."""
        self._status = self._status or status
        if self._is_stopping:
            return
        self._begin_stop(self._plan.grace)
        for child in self._children:
            if not (child.is_finished or child.is_retired):
                child.signal(signal.SIGTERM)

    def _stop_delegates(self) -> None:
        for delegate in self._delegates:
            delegate.stop()
