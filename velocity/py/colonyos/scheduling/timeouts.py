"""Timeouts of processes that ran or waited too long. A server checks them once per second.

Indexes find the overdue processes, so a check costs almost nothing if there are none. A claimed
process's deadline is starttime plus maxexectime, and no index holds that sum. Instead, the index
`exectime` gives the longest-running process for each maxexectime in use. If many values are in use,
one aggregation groups the processes by them.
"""

from collections.abc import Iterator
from datetime import datetime
from itertools import chain
from typing import Any

from velocity._core.document import Document
from velocity.py.colonyos.constants import NOTSET, RUNNING, WAITING, ZERO_TIME
from velocity.py.colonyos.processes import transitions
from velocity.py.colonyos.processes.lazy import process_of
from velocity.py.colonyos.processes.lifecycle import copy_written
from velocity.py.colonyos.processes.search import close_unused_backlogs
from velocity.py.colonyos.processes.transitions import exec_deadline
from velocity.py.colonyos.serialization.json_time import utc
from velocity.py.colonyos.storage.collections import (
    MAY_WAIT_FOR_A_TIME,
    RUNS_FOR_A_TIME,
    RUNS_TO_A_DEADLINE,
)
from velocity.py.colonyos.storage.store import Data
from velocity.py.colonyos.storage.store import now as time_now
from velocity.py.colonyos.storage.timers import Due, handle_each
from velocity.py.colonyos.types.process import Process
from velocity.py.colonyos.workflows.workflows import Workflows
from velocity.py.language.arguments import any_ties

EXECUTION = "Maximum execution time limit exceeded"
WAITING_TIME = "Maximum waiting time limit exceeded"
TIMES_ASKED = 8  # maxexectime values that are queried individually


class Timeouts(Workflows):
    """Deadlines."""

    def handle_timeouts(self, now: datetime | None = None) -> int:
        """Call `time_out_processes`, and return the number of processes that timed out.

        Args:
            now: A timezone-aware datetime. Defaults to the current time.
        """
        return len(self.time_out_processes(now))

    def time_out_processes(self, now: datetime | None = None) -> list[Process]:
        """Fail or requeue the processes that are past their deadline, and return them.

        A `RUNNING` process past `execdeadline` is requeued until it has been retried `maxretries`
        times (without limit if that is -1), and then fails. It never times out if `maxexectime` is
        -1 or it has no deadline. A `WAITING` process past `waitdeadline` fails if `maxwaittime` is
        positive. A failure also fails the process's graph.

        Each process is updated in its own atomic operation, which checks the deadline again. An
        error does not stop the others, and the first error is raised after all are processed.

        Args:
            now: A timezone-aware datetime. Defaults to the current time.
        """
        return handle_each(*self._due_timeouts([], now))

    def _due_timeouts(self, skipped: list[str], now: datetime | None = None) -> Due[Process]:
        """`skipped` has names of colonies."""
        data = self._data
        moment = time_now() if now is None else utc(now, "now")
        close_unused_backlogs(data)

        def timed_out(process: Document) -> dict[str, Any]:
            return _after_timeout(process, moment, data.sequence.next())

        def handle(found: Document) -> Iterator[Process]:
            changed = self._close(found.id, timed_out, moment)
            if changed is not None and changed[1]:
                process = process_of(data, changed[0])
                copy_written(process, changed[1])
                yield process

        others = {"colonyname": {"$nin": skipped}} if skipped else {}
        found = (data.processes.find(each | others) for each in _overdue(data, moment))
        return list(chain.from_iterable(found)), handle


def _oldest_of_each_time(data: Data) -> Iterator[tuple[int, datetime]]:
    """Yield each maxexectime of the running processes, with its earliest starttime."""
    longest = 0
    for _ in range(TIMES_ASKED):
        # The index scan starts at the first bound in the filter, so the higher one comes first.
        more = {"$and": [{"maxexectime": {"$gt": longest}}], **RUNS_FOR_A_TIME}
        oldest = data.processes.find_one(more, sort=any_ties(["maxexectime", "starttime"]))
        if oldest is None:
            return
        longest = oldest["maxexectime"]
        yield longest, oldest["starttime"]
    more = {"$and": [{"maxexectime": {"$gt": longest}}], **RUNS_FOR_A_TIME}
    oldest_of_each = {"_id": "$maxexectime", "oldest": {"$min": "$starttime"}}
    for group in data.processes.aggregate([{"$match": more}, {"$group": oldest_of_each}]):
        yield group["_id"], group["oldest"]


def _overdue(data: Data, moment: datetime) -> Iterator[dict[str, Any]]:
    """Yield filters for the processes that may be past their deadline."""
    for longest, oldest in _oldest_of_each_time(data):
        latest = transitions.after(moment, -longest)
        if oldest < latest:
            yield {**RUNS_FOR_A_TIME, "maxexectime": longest, "starttime": {"$lt": latest}}
    past = {**RUNS_TO_A_DEADLINE, "$and": [{"execdeadline": {"$lt": moment}}]}
    yield {**past, "execdeadlineset": True}
    yield {**past, "execdeadlineset": False, "maxexectime": {"$lte": 0}}
    past = {**MAY_WAIT_FOR_A_TIME, "waitdeadline": {"$lt": moment}}
    yield {**past, "$and": [{"state": WAITING}]}


def _after_timeout(process: Document, moment: datetime, number: int) -> dict[str, Any]:
    """Return the fields that a timeout changes, or {} if no deadline has passed."""
    if process["state"] == RUNNING and process["maxexectime"] != NOTSET:
        deadline = exec_deadline(process)
        if ZERO_TIME < deadline < moment:
            if 0 <= process["maxretries"] <= process["retries"]:
                return transitions.failed(process, [EXECUTION], moment, number)
            return transitions.unassigned(process, moment, number)
    if process["state"] == WAITING and process["maxwaittime"] > 0:
        if ZERO_TIME < process["waitdeadline"] < moment:
            return transitions.failed(process, [WAITING_TIME], moment, number)
    return {}
