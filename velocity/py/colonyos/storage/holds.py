"""Holds: the waiting processes that an unfinished operation keeps from being assigned.

They share a document with the names of the paused colonies. An assignment reads that document
anyway, and a change to it wakes the waiting executors.
"""

import json
from datetime import datetime
from typing import Any, NamedTuple

from velocity._core.document import Document
from velocity.py.colonyos.storage.step import Step

PAUSED = "paused"  # the id of the document in `security`


class Hold(NamedTuple):
    """Selects the processes, or the members of the graphs, that meet all conditions but None."""

    colony: str | None = None
    graph_id: str | None = None  # "" selects the processes outside graphs
    in_graphs: bool = False
    state: int | None = None
    until: datetime | None = None  # the latest submission
    collection: str = "processes"  # or "processgraphs"

    def filter(self) -> dict[str, Any]:
        """Return the conditions as a filter on the collection."""
        conditions = {
            "colonyname": self.colony,
            "processgraphid": {"$gt": ""} if self.in_graphs else self.graph_id,
            "state": self.state,
            "submissiontime": self.until and {"$lte": self.until},
        }
        return {name: each for name, each in conditions.items() if each is not None}


def paused_names(document: Document | None) -> list[str]:
    """Return the names of the paused colonies."""
    names: list[str] = [] if document is None else json.loads(document["value"])
    return names


def holds_in(document: Document | None, colony_name: str) -> list[Hold]:
    """Return the holds that may apply to a colony's processes."""
    stored = _stored(document).values()
    return [Hold(**each) for each in stored if each["colony"] in (None, colony_name)]


def set_paused_names(step: Step, names: list[str]) -> None:
    _write(step, names, _stored(step.get("security", PAUSED)))


def add_hold(step: Step, id: str, hold: Hold) -> None:
    document = step.get("security", PAUSED)
    _write(step, paused_names(document), {**_stored(document), id: hold._asdict()})


def release_hold(step: Step, id: str) -> None:
    document = step.get("security", PAUSED)
    holds = _stored(document)
    if holds.pop(id, None) is not None:
        _write(step, paused_names(document), holds)


def _stored(document: Document | None) -> dict[str, dict[str, Any]]:
    return {} if document is None else dict(document.get("holds", {}))


def _write(step: Step, names: list[str], holds: dict[str, dict[str, Any]]) -> None:
    if names or holds:
        step.put("security", PAUSED, {"value": json.dumps(names), "holds": holds})
    else:
        step.delete("security", PAUSED)
