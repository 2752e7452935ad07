"""Processes that ran or waited for too long: the server looks for them once a second.

Indexes give the processes that are due, so a look costs next to nothing while there are none. A
claimed process ends at its start plus its maxexectime, and no index has that sum. So for each
maxexectime in use, the index `exectime` gives the process that has run the longest. Where very many
times are in use, one query groups the processes by them.
"""

from __future__ import annotations

from collections.abc import Iterator
from datetime import datetime
from typing import Any

from velocity._core.document import Document
from velocity.py.colonyos.constants import NOTSET, RUNNING, WAITING, ZERO_TIME
from velocity.py.colonyos.processes import transitions
from velocity.py.colonyos.processes.lazy import process_of
from velocity.py.colonyos.processes.lifecycle import copy_written
from velocity.py.colonyos.processes.requeueing import exec_deadline
from velocity.py.colonyos.serialization.json_time import utc
from velocity.py.colonyos.storage.collections import (
    MAY_WAIT_FOR_A_TIME,
    RUNS_FOR_A_TIME,
    RUNS_TO_A_DEADLINE,
)
from velocity.py.colonyos.storage.store import Data
from velocity.py.colonyos.storage.store import now as time_now
from velocity.py.colonyos.types.process import Process
from velocity.py.colonyos.workflows.workflows import Workflows

EXECUTION = "Maximum execution time limit exceeded"
WAITING_TIME = "Maximum waiting time limit exceeded"
TIMES_ASKED = 8  # one by one


class Timeouts(Workflows):
    """Deadlines."""

    def handle_timeouts(self, now: datetime | None = None) -> int:
        """time_out_processes, and how many there were."""
        return len(self.time_out_processes(now))

    def time_out_processes(self, now: datetime | None = None) -> list[Process]:
        """Fail or requeue the processes that are past their deadline, and return them.

        A RUNNING process past execdeadline is failed when it has been tried maxretries times
        (never if that is -1), else it goes back to the queue, a retry; not if its maxexectime is -1
        or its deadline was never set. A WAITING process past waitdeadline is failed, if its
        maxwaittime is above 0. What fails takes its graph along.
        Each process is an atomic step of its own. now: an aware datetime, the time if None.
        """
        data = self._data
        moment = time_now() if now is None else utc(now, "now")
        handled = []

        def timed_out(process: Document) -> dict[str, Any]:
            return _after_timeout(process, moment, data.sequence.next())

        for found in [*_ran_too_long(data, moment), *_waited_too_long(data, moment)]:
            changed = self._close(found.id, timed_out, moment)
            if changed is not None and changed[1]:
                process = process_of(data, changed[0])
                copy_written(process, changed[1])
                handled.append(process)
        return handled


def _oldest_of_each_time(data: Data) -> Iterator[tuple[int, datetime]]:
    """Each longest time that a running process has, and when the first of these processes began."""
    longest = 0
    for _ in range(TIMES_ASKED):
        # The range of the index begins at the first limit that is named, the higher one.
        more = {"$and": [{"maxexectime": {"$gt": longest}}], **RUNS_FOR_A_TIME}
        oldest = data.processes.find_one(more, ["maxexectime", "starttime"])
        if oldest is None:
            return
        longest = oldest["maxexectime"]
        yield longest, oldest["starttime"]
    more = {"$and": [{"maxexectime": {"$gt": longest}}], **RUNS_FOR_A_TIME}
    oldest_of_each = {"_id": "$maxexectime", "oldest": {"$min": "$starttime"}}
    for group in data.processes.aggregate([{"$match": more}, {"$group": oldest_of_each}]):
        yield group["_id"], group["oldest"]


def _ran_too_long(data: Data, moment: datetime) -> Iterator[Document]:
    """What runs and may be past its deadline, and nothing else."""
    for longest, oldest in _oldest_of_each_time(data):
        latest = transitions.after(moment, -longest)
        if oldest < latest:
            wanted = {**RUNS_FOR_A_TIME, "maxexectime": longest, "starttime": {"$lt": latest}}
            yield from data.processes.find(wanted)
    past = {**RUNS_TO_A_DEADLINE, "$and": [{"execdeadline": {"$lt": moment}}]}
    yield from data.processes.find({**past, "execdeadlineset": True})
    yield from data.processes.find({**past, "execdeadlineset": False, "maxexectime": {"$lte": 0}})


def _waited_too_long(data: Data, moment: datetime) -> Iterator[Document]:
    past = {**MAY_WAIT_FOR_A_TIME, "waitdeadline": {"$lt": moment}}
    yield from data.processes.find({**past, "$and": [{"state": WAITING}]})


def _after_timeout(process: Document, moment: datetime, number: int) -> dict[str, Any]:
    """What becomes of a process; {} when it is not past a deadline."""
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
