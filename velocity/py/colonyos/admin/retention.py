"""Retention: removes the work that ended long ago, and old logs."""

from collections.abc import Iterator
from contextlib import suppress
from datetime import datetime
from functools import cached_property, lru_cache, partial
from typing import Any

from velocity._core.document import Document
from velocity._core.errors import NotFoundError, QueryError
from velocity.py.api.collection import Collection
from velocity.py.api.writes.outcomes import finishing
from velocity.py.colonyos.admin.incremental_sweeps import IncrementalSweeps
from velocity.py.colonyos.constants import CANCELLED, FAILED, RUNNING, SUCCESS
from velocity.py.colonyos.storage.batches import BATCH, index_order
from velocity.py.colonyos.storage.deletion import DELETIONS_MAX, Target, try_deletion
from velocity.py.colonyos.storage.removals import Sweep
from velocity.py.colonyos.storage.step import Step
from velocity.py.colonyos.storage.store import (
    Data,
    Store,
    ago,
    checked,
    checked_count,
    document_by_id,
)
from velocity.py.colonyos.storage.timers import Due
from velocity.py.language.arguments import any_ties

_UNUSED_INDEX = "retention"  # which version 0.2.0 created
_REMEMBERED_MAX = 4096  # graphs or processes in one sweep


class Retention(Store):
    """The retention policy."""

    def apply_retention_policy(
        self, retention_period: int, *, batch_size: int | None = None, unsuccessful: bool = False
    ) -> None:
        """Remove old logs, and old processes and graphs in the state `SUCCESS`.

        The age of a process or a graph counts from its end or, without an end time, from its start
        or submission. A process is removed with its attributes, but not before its graph and all
        processes of that graph have ended as long ago. The age of a log line counts from when it
        was added or from that end, whichever is later. Files are never removed.

        Args:
            retention_period: The minimum age in seconds. 0 removes all such data up to now.
            batch_size: The maximum number of graphs, processes or log lines that a batch selects.
                Without it, the call also reads all attributes, and removes the old ones in the
                state `SUCCESS` that have no process.
            unsuccessful: If True, also remove what is `FAILED` or `CANCELLED`.

        Raises:
            QueryError: If the period is negative, or `batch_size` is not positive.
        """
        _ = self._data
        if batch_size is not None and not checked_count(batch_size, "batch_size"):
            raise QueryError("batch_size must be a positive integer, got 0")
        expired = self._expired(retention_period, unsuccessful)
        targets = [*expired.work(), *expired.logs()]
        if batch_size is None:
            targets.append(expired.attributes())
            if try_deletion(self, lambda deletion: deletion.add_all(targets)):
                return
        sweep = Sweep(self, size=min(batch_size or BATCH, DELETIONS_MAX))
        with finishing("Some old data may have been removed. Repeat the call"):
            for target in targets:
                sweep.remove(target)

    def _due_retention(self, period: int, batch_size: int, unsuccessful: bool) -> Due[None]:
        """Return targets, each within one colony."""
        expired = self._expired(period, unsuccessful)
        remove = partial(self._sweeps.remove, Sweep(self, size=batch_size), expired.kept_owners)
        return [*expired.work(), *expired.logs()], remove

    @cached_property
    def _sweeps(self) -> IncrementalSweeps:
        return IncrementalSweeps()

    def _expired(self, period: int, unsuccessful: bool) -> _Expired:
        until = ago(seconds=checked_count(period, "retention_period"))
        others = [FAILED, CANCELLED] if checked(unsuccessful, bool, "unsuccessful") else []
        _drop_unused_indexes(self._data)
        return _Expired(self._data, until, [SUCCESS, *others])


class _Expired:
    """Selects what one sweep removes."""

    def __init__(self, data: Data, until: datetime, states: list[int]) -> None:
        self._data, self._until, self._states = data, until, states
        self._old = {"$lte": until}
        self._is_graph_over = lru_cache(_REMEMBERED_MAX)(self._read_graph)
        self._logging: list[str] = []  # processes whose lines stay, which later pages exclude

    def work(self) -> Iterator[Target]:
        """Yield ranges of the indexes `listing`. A finished process's `order` is its end time."""
        graphs, processes = self._data.processgraphs, self._data.processes
        times = dict.fromkeys(("submissiontime", "starttime", "endtime"), self._old)
        for state in self._states:
            for colony in _groups(graphs, {"state": state}):
                yield Target("processgraphs", {**colony, **times}, self._graphs)
        for state in self._states:
            for colony in _groups(processes, {"state": state}):
                for type in _groups(processes, colony):
                    old = {**type, "order": self._old, **times}
                    yield Target("processes", old, self._processes, ("processgraphid",))

    def logs(self) -> Iterator[Target]:
        for colony in _groups(self._data.logs, {}, ["colonyname", "added", "sequence"]):
            old = {**colony, "added": self._old, "processid": {"$nin": self._logging}}
            yield Target("logs", old, self._lines, ("processid",))

    def attributes(self) -> Target:
        old = {"added": self._old, "state": {"$in": self._states}}
        return Target("attributes", old, self._orphans, ("targetid",))

    def _graphs(self, _: Step, found: list[Document]) -> list[Document]:
        return [each for each in found if self._is_graph_over(each.id)]

    def _processes(self, _: Step, found: list[Document]) -> list[Document]:
        return [each for each in found if self._is_graph_over(each["processgraphid"])]

    def _orphans(self, step: Step, found: list[Document]) -> list[Document]:
        return [each for each in found if step.get("processes", each["targetid"]) is None]

    def kept_owners(self, collection: str, ids: list[str]) -> set[str]:
        """Return the graphs whose processes stay or, for `logs`, the processes whose lines do."""
        if collection == "processes":
            return {id for id in ids if not self._is_graph_over(id)}
        fields = ["state", "endtime", "processgraphid"]
        return {
            each.id
            for each in self._data.processes.find({"_id": {"$in": ids}}, fields=fields)
            if not (self._is_over(each) and self._is_graph_over(each["processgraphid"]))
        }

    def _lines(self, _: Step, found: list[Document]) -> list[Document]:
        kept = self.kept_owners("logs", list({each["processid"] for each in found}))
        if len(self._logging) < _REMEMBERED_MAX:
            self._logging.extend(kept)
        return [each for each in found if each["processid"] not in kept]

    def _is_over(self, work: Document) -> bool:
        return bool(work["state"] > RUNNING and work["endtime"] <= self._until)

    def _read_graph(self, id: str) -> bool:
        """Return True if the graph is missing or over. Other branches of a failed one continue."""
        graph = document_by_id(self._data.processgraphs, id) if id else None
        if graph is None:
            return True
        recent = [{"state": {"$lte": RUNNING}}, {"endtime": {"$gt": self._until}}]
        members = {"processgraphid": id, "$or": recent}
        return (
            self._is_over(graph) and self._data.processes.find_one(members, sort="sequence") is None
        )


def _groups(
    collection: Collection, filter: dict[str, Any], order: list[str] | None = None
) -> Iterator[dict[str, Any]]:
    """Yield the filter with each value of the next field of its index, reading one entry each."""
    order = order or list(index_order(collection.name, filter))
    name, above = order[0], {"$gte": ""}
    while found := collection.find(
        {**filter, name: above}, sort=any_ties(order), limit=1, fields=[name]
    ).documents:
        yield {**filter, name: found[0][name]}
        above = {"$gt": found[0][name]}


def _drop_unused_indexes(data: Data) -> None:
    for collection in (data.processes, data.processgraphs):
        if any(index.name == _UNUSED_INDEX for index in collection.indexes):
            with suppress(NotFoundError):  # another call has dropped it
                collection.drop_index(_UNUSED_INDEX)
