"""Finds the processes of a queue that no hold applies to."""

from collections.abc import Mapping, Sequence
from typing import Any

from velocity._core.document import Document
from velocity._core.engine import before_commit_wait
from velocity.py.api.collection import Collection
from velocity.py.colonyos.processes.candidates import QUEUE_ORDER
from velocity.py.colonyos.storage.batches import pages
from velocity.py.colonyos.storage.holds import Hold
from velocity.py.colonyos.storage.store import Data


def first_not_held(data: Data, where: Mapping[str, Any], holds: Sequence[Hold]) -> Document | None:
    """Return the first candidate that may be assigned. It reads the held ones before it."""
    if holds:
        before_commit_wait()
    if filters := _filters(holds, "processes"):
        where = {**where, "$nor": filters}
    if not _filters(holds, "processgraphs"):
        return data.processes.find_one(where, sort=QUEUE_ORDER)
    for page in pages(data.processes, where, QUEUE_ORDER, ["processgraphid"]):
        for each in not_held(data, page, holds):
            if process := data.processes.find_one({**where, "_id": each.id}):
                return process
    return None


def not_held(data: Data, processes: list[Document], holds: Sequence[Hold]) -> list[Document]:
    """Return those that may be assigned. They need only the field `processgraphid`."""
    if holds:
        before_commit_wait()
    if filters := _filters(holds, "processes"):
        ids = _matching_none(data.processes, {each.id for each in processes}, filters)
        processes = [each for each in processes if each.id in ids]
    if filters := _filters(holds, "processgraphs"):
        ids = {each["processgraphid"] for each in processes} - {""}
        ids = _matching_none(data.processgraphs, ids, filters) | {""}
        processes = [each for each in processes if each["processgraphid"] in ids]
    return processes


def _filters(holds: Sequence[Hold], collection: str) -> list[dict[str, Any]]:
    return [each.filter() for each in holds if each.collection == collection]


def _matching_none(
    collection: Collection, ids: set[str], filters: list[dict[str, Any]]
) -> set[str]:
    found = collection.find({"_id": {"$in": list(ids)}, "$nor": filters}, fields=[])
    return {each.id for each in found}
