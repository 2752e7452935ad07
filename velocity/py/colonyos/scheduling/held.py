"""Finds the first process of a queue that no hold applies to."""

from __future__ import annotations

from collections.abc import Mapping, Sequence
from typing import Any

from velocity._core.document import Document
from velocity._core.engine import before_commit_wait
from velocity.py.colonyos.processes.candidates import QUEUE_ORDER
from velocity.py.colonyos.storage.batches import pages
from velocity.py.colonyos.storage.holds import Hold
from velocity.py.colonyos.storage.store import Data


def first_not_held(data: Data, where: Mapping[str, Any], holds: Sequence[Hold]) -> Document | None:
    """Return the first candidate that may be assigned. It reads the held ones before it."""
    if holds:
        before_commit_wait()
    processes = [each.filter() for each in holds if each.collection == "processes"]
    graphs = [each.filter() for each in holds if each.collection == "processgraphs"]
    if processes:
        where = {**where, "$nor": processes}
    if not graphs:
        return data.processes.find_one(where, QUEUE_ORDER)
    for page in pages(data.processes, where, QUEUE_ORDER, ["processgraphid"]):
        ids = list({each["processgraphid"] for each in page} - {""})
        spared = data.processgraphs.find({"_id": {"$in": ids}, "$nor": graphs}, fields=[])
        allowed = {"", *(each.id for each in spared)}
        for each in page:
            if each["processgraphid"] in allowed and (
                process := data.processes.find_one({**where, "_id": each.id})
            ):
                return process
    return None
