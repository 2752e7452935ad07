"""Retention: removes old logs and old successful work."""

from __future__ import annotations

from collections.abc import Iterator
from datetime import datetime
from typing import Any

from velocity.py.api.outcomes import finishing
from velocity.py.colonyos.constants import RUNNING, SUCCESS, WAITING
from velocity.py.colonyos.processes.attributes import (
    remove_attributes_in_state,
    remove_attributes_of,
)
from velocity.py.colonyos.storage.pieces import remove_in_pieces
from velocity.py.colonyos.storage.store import Data, Step, Store, ago, checked_count


class Retention(Store):
    """The retention policy."""

    def apply_retention_policy(self, retention_period: int) -> None:
        """Remove old logs, and old processes, graphs and attributes in the state `SUCCESS`.

        The age of logs and attributes counts from when they were added, and that of processes and
        graphs from submission. A process is removed with its attributes, but not while its graph is
        `WAITING` or `RUNNING`. Files are never removed. On a database without the capability
        `long_batches`, the logs are removed afterwards, in several batches.

        Args:
            retention_period: The minimum age in seconds. 0 removes all such data up to now.

        Raises:
            QueryError: If the period is negative.
        """
        data = self._data
        until = ago(seconds=checked_count(retention_period, "retention_period"))
        if data.db.capabilities.long_batches:
            self._atomically(lambda step: _remove_all(step, data, until))
            return
        self._atomically(lambda step: _remove_work(step, data, until))
        with finishing("Some old data was removed. Repeat the call"):
            for filter in _old_logs(data, until):
                remove_in_pieces(data.db, "logs", filter)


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
    return graph is not None and graph["state"] in (WAITING, RUNNING)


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
