"""Retention: removes old logs and old successful work."""

from __future__ import annotations

from collections.abc import Iterator
from datetime import datetime
from functools import partial
from typing import Any

from velocity._core.errors import QueryError
from velocity.py.api.outcomes import finishing
from velocity.py.colonyos.constants import RUNNING, SUCCESS, WAITING
from velocity.py.colonyos.processes.attributes import (
    remove_attributes_in_state,
    remove_attributes_of,
)
from velocity.py.colonyos.storage.collections import Index
from velocity.py.colonyos.storage.pieces import remove_in_pieces
from velocity.py.colonyos.storage.step import Step
from velocity.py.colonyos.storage.store import Data, Store, add_indexes, ago, checked_count

# Created by the first removal in batches, so that other databases do not maintain it.
OLD_WORK = Index("retention", ("submissiontime",), where={"state": SUCCESS})


class Retention(Store):
    """The retention policy."""

    def apply_retention_policy(
        self, retention_period: int, *, batch_size: int | None = None
    ) -> None:
        """Remove old logs, and old processes, graphs and attributes in the state `SUCCESS`.

        The age of logs and attributes counts from when they were added, and that of processes and
        graphs from submission. A process is removed with its attributes, but not while its graph
        or another process of it is `WAITING` or `RUNNING`. Files are never removed. On a database
        without the capability `long_batches`, the logs are removed afterwards, in several batches.

        Args:
            retention_period: The minimum age in seconds. 0 removes all such data up to now.
            batch_size: If given, each transaction removes at most this many graphs, processes or
                log lines, and attributes are removed only with their process. The first such call
                creates two indexes, with which later calls read only old data.

        Raises:
            QueryError: If the period is negative, or `batch_size` is not positive.
        """
        data = self._data
        until = ago(seconds=checked_count(retention_period, "retention_period"))
        if batch_size is not None:
            if not checked_count(batch_size, "batch_size"):
                raise QueryError("batch_size must be a positive integer, got 0")
            self._remove_in_batches(data, until, batch_size)
            return
        if data.db.capabilities.long_batches:
            self._atomically(lambda step: _remove_all(step, data, until))
            return
        self._atomically(lambda step: _remove_work(step, data, until))
        with finishing("Some old data was removed. Repeat the call"):
            for filter in _old_logs(data, until):
                remove_in_pieces(data.db, "logs", filter)

    def _remove_in_batches(self, data: Data, until: datetime, size: int) -> None:
        for name in ("processgraphs", "processes"):
            add_indexes(data.db[name], [OLD_WORK])
            kept: int | None = 0
            while kept is not None:
                kept = self._atomically(partial(_remove_batch, data, name, until, size, kept))
        for filter in _old_logs(data, until):
            while lines := data.logs.find(filter, limit=size).documents:
                data.logs.delete_many([each.id for each in lines])


def _remove_batch(
    data: Data, name: str, until: datetime, size: int, kept: int, step: Step
) -> int | None:
    """Remove old graphs or processes, skipping the first `kept`.

    Returns the number to skip in the next batch, or None after the last one.
    """
    old = {"state": SUCCESS, "submissiontime": {"$lte": until}}
    found = data.db[name].find(old, "submissiontime", size, kept)
    unused = [each for each in found if not _is_awaited(data, each.get("processgraphid", ""))]
    for document in unused:
        step.remember(name, document)
        step.delete(name, document.id)
    if name == "processes":
        remove_attributes_of(step, [each.id for each in unused])
    if not unused:
        step.rollback()
    return kept + len(found.documents) - len(unused) if found.has_more else None


def _remove_all(step: Step, data: Data, until: datetime) -> None:
    _remove_work(step, data, until)
    for filter in _old_logs(data, until):
        step.remove("logs", filter)


def _remove_work(step: Step, data: Data, until: datetime) -> None:
    old = {"$lte": until}
    remove_attributes_in_state(step, data, {"added": old}, SUCCESS)
    found = step.find_committed("processes", {"state": SUCCESS, "submissiontime": old})
    processes = [each for each in found if not _is_awaited(data, each["processgraphid"])]
    remove_attributes_of(step, [each.id for each in processes])
    for process in processes:
        step.delete("processes", process.id)
    for graph in step.find_committed("processgraphs", {"state": SUCCESS, "submissiontime": old}):
        step.delete("processgraphs", graph.id)


def _is_awaited(data: Data, graph_id: str) -> bool:
    """Return True if the graph is unfinished, so that it still needs its processes' states."""
    graph = data.processgraphs.get(graph_id) if graph_id else None
    if graph is None or graph["state"] == SUCCESS:
        return False
    if graph["state"] in (WAITING, RUNNING):
        return True
    # Other branches of a failed graph continue, and each of their steps reads all its processes.
    members = data.processes.find({"processgraphid": graph_id}, fields=["state"])
    return any(each["state"] in (WAITING, RUNNING) for each in members)


def _old_logs(data: Data, until: datetime) -> Iterator[dict[str, Any]]:
    """Yield a filter for each colony that has old logs, reading only its oldest index entry."""
    above = "$gte"
    name = ""
    while True:
        oldest = data.logs.find_one(
            {"colonyname": {above: name}}, sort=["colonyname", "added", "sequence"]
        )
        if oldest is None:
            return
        above, name = "$gt", oldest["colonyname"]
        if oldest["added"] <= until:
            yield {"colonyname": name, "added": {"$lte": until}}
