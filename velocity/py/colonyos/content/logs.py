"""Log lines of processes and executors, ordered by time.

The writer supplies `timestamp`, an integer that is nanoseconds by convention. The database sets
`added`, which searches and retention use. Lines with equal timestamps are in insertion order.
"""

import re
from contextlib import suppress
from datetime import datetime
from typing import Any

from velocity._core.document import Document
from velocity._core.errors import ConsistencyError
from velocity.py.colonyos.processes.holders import held
from velocity.py.colonyos.storage.documents import by_id, count_where
from velocity.py.colonyos.storage.removals import (
    remove_matching,
)
from velocity.py.colonyos.storage.step import Step
from velocity.py.colonyos.storage.store import (
    Data,
    Store,
    ago,
    check_texts,
    checked,
    checked_count,
    checked_int,
    now,
)
from velocity.py.colonyos.storage.timers import in_insertion_order
from velocity.py.colonyos.types.content import Log
from velocity.py.language.arguments import any_ties

_ASCENDING, _DESCENDING = ["timestamp", "sequence"], ["-timestamp", "-sequence"]


class Logs(Store):
    """Log lines. They have no ids, and their process and executor need not exist."""

    def add_log(
        self,
        process_id: str,
        colony_name: str,
        executor_name: str,
        timestamp: int,
        msg: str,
        *,
        added: datetime | None = None,
        executor_id: str | None = None,
    ) -> None:
        """Add a log line.

        Args:
            process_id: The process's id, or `""`.
            colony_name: The colony's name.
            executor_name: The executor's name.
            timestamp: The writer's time, by convention Unix time in nanoseconds.
            msg: The text.
            added: The timezone-aware datetime that searches and retention use. Defaults to now.
            executor_id: If given, the executor that must be running the process. In a cluster,
                where logs are `eventual`, the line is written directly after the check instead of
                atomically with it.

        Raises:
            NotFoundError: If `executor_id` is given and the process does not exist.
            PermissionDeniedError: If it is assigned to an executor other than `executor_id`.
            ProcessStateError: If `executor_id` is given and the process is not `RUNNING`.
        """
        data = self._data
        log = Log(process_id, colony_name, executor_name, msg, timestamp)
        line = log_fields(data, log, now() if added is None else added)
        if executor_id is None:
            data.logs.add(line)
            return
        check_texts(process_id=process_id, executor_id=executor_id)

        def step(run: Step) -> None:
            held(run.get("processes", process_id), process_id, executor_id)
            run.add("logs", line)

        if not self._on_node:
            with suppress(ConsistencyError):  # the database is a client of a cluster node
                self._atomically(step)
                return
        held(by_id(data.processes, process_id), process_id, executor_id)
        data.logs.add(line)

    def get_logs_by_process_id(self, process_id: str, limit: int) -> list[Log]:
        """Return a process's first `limit` log lines, ordered by timestamp.

        Args:
            process_id: The process's id.
            limit: The maximum number of results.
        """
        return _lines(self._data, {"processid": process_id}, limit)

    def get_logs_by_executor(
        self, executor_name: str, limit: int, *, colony_name: str | None = None
    ) -> list[Log]:
        """Return an executor's first log lines, ordered by timestamp.

        Args:
            executor_name: The executor's name.
            limit: The maximum number of results.
            colony_name: The executor's colony. By default, executors of all colonies match.
        """
        return _lines(self._data, _of_executor(executor_name, colony_name), limit)

    def get_logs_by_process_id_since(self, process_id: str, limit: int, since: int) -> list[Log]:
        """Return a process's first `limit` log lines with a timestamp greater than `since`.

        Args:
            process_id: The process's id.
            limit: The maximum number of results.
            since: The exclusive lower bound of the timestamps.
        """
        wanted = {"processid": process_id}
        return _lines(self._data, wanted, limit, checked_int(since, "since"))

    def get_logs_by_executor_since(
        self, executor_name: str, limit: int, since: int, *, colony_name: str | None = None
    ) -> list[Log]:
        """Like `get_logs_by_executor`, for lines with a timestamp greater than `since`.

        Args:
            executor_name: The executor's name.
            limit: The maximum number of results.
            since: The exclusive lower bound of the timestamps.
            colony_name: The executor's colony. By default, executors of all colonies match.
        """
        wanted = _of_executor(executor_name, colony_name)
        return _lines(self._data, wanted, limit, checked_int(since, "since"))

    def get_logs_by_process_id_latest(self, process_id: str, limit: int) -> list[Log]:
        """Return a process's last `limit` log lines by timestamp, oldest first.

        Args:
            process_id: The process's id.
            limit: The maximum number of results.
        """
        return _latest(self._data, {"processid": process_id}, limit)

    def get_logs_by_executor_latest(
        self, executor_name: str, limit: int, *, colony_name: str | None = None
    ) -> list[Log]:
        """Like `get_logs_by_executor`, but return the last `limit` lines, oldest first.

        Args:
            executor_name: The executor's name.
            limit: The maximum number of results.
            colony_name: The executor's colony. By default, executors of all colonies match.
        """
        return _latest(self._data, _of_executor(executor_name, colony_name), limit)

    def search_logs(self, colony_name: str, text: str, days: int, count: int) -> list[Log]:
        """Return a colony's oldest log lines that contain a string, in insertion order.

        It reads the lines of the period until it has `count` matches.

        Args:
            colony_name: The colony's name.
            text: The string to find. It is case-sensitive and has no wildcards.
            days: The maximum age of a line, in periods of 24 hours since it was added. 0 or less
                finds nothing.
            count: The maximum number of results.
        """
        data = self._data
        check_texts(colony_name=colony_name, text=text)
        checked_int(days, "days")
        most = checked_count(count)
        if days <= 0:
            return []
        wanted: dict[str, Any] = {"colonyname": colony_name, "added": {"$gte": ago(days=days)}}
        if text:
            wanted["message"] = {"$regex": re.escape(text)}
        oldest = data.logs.find(wanted, sort=["added", "sequence"], limit=most)
        return [_log(each) for each in in_insertion_order(oldest)]

    def count_logs(self, colony_name: str) -> int:
        """Return the number of a colony's log lines.

        Args:
            colony_name: The colony's name.
        """
        return count_where(self._data.logs, {"colonyname": colony_name})

    def remove_logs_by_colony_name(self, colony_name: str) -> None:
        """Remove a colony's log lines.

        Args:
            colony_name: The colony's name.
        """
        remove_matching(self, "logs", colonyname=colony_name)

    def remove_logs_by_process_id(self, process_id: str) -> None:
        """Remove a process's log lines.

        Args:
            process_id: The process's id.
        """
        remove_matching(self, "logs", processid=process_id)

    def remove_all_logs(self) -> None:
        """Remove the log lines of all colonies."""
        remove_matching(self, "logs")


def log_fields(data: Data, log: Log, added: datetime) -> dict[str, Any]:
    """Return the fields of a new document. Raises SchemaError."""
    return {
        "processid": log.processid,
        "colonyname": log.colonyname,
        "executorname": log.executorname,
        "message": log.message,
        "timestamp": checked_int(log.timestamp, "timestamp"),
        "added": checked(added, datetime, "added"),
        "sequence": data.sequence.next(),
    }


def _of_executor(name: str, colony_name: str | None) -> dict[str, Any]:
    """Return the filter for an executor's lines, in any colony if colony_name is None."""
    named = {"executorname": name}
    return named if colony_name is None else {**named, "colonyname": colony_name}


def _lines(data: Data, wanted: dict[str, Any], limit: int, since: int | None = None) -> list[Log]:
    check_texts(**wanted)
    if since is not None:
        wanted["timestamp"] = {"$gt": since}
    found = data.logs.find(wanted, sort=_ASCENDING, limit=checked_count(limit, "limit"))
    return [_log(each) for each in found]


def _latest(data: Data, wanted: dict[str, Any], limit: int) -> list[Log]:
    check_texts(**wanted)
    found = data.logs.find(wanted, sort=any_ties(_DESCENDING), limit=checked_count(limit, "limit"))
    return [_log(each) for each in reversed(found.documents)]


def _log(document: Document) -> Log:
    return Log(
        processid=document["processid"],
        colonyname=document["colonyname"],
        executorname=document["executorname"],
        message=document["message"],
        timestamp=document["timestamp"],
    )
