"""The field `resolved` of a graph, which lets a step look only at its own edges.

It is True if ProcessGraph.resolve() would change no process, all processes are reachable from the
roots, and both ends of each edge list each other. Steps preserve this invariant, also those of
version 0.2.0. Any other write that could break it must clear the field.
"""

from collections.abc import Mapping
from typing import Any

from velocity._core.document import Document
from velocity.py.api.writes.outcomes import finishing
from velocity.py.colonyos.constants import RUNNING, WAITING
from velocity.py.colonyos.storage.collections import RESOLVED
from velocity.py.colonyos.storage.store import Data

_EDGE_FIELDS = frozenset(("parents", "children", "waitforparents"))


def mark_unresolved(data: Data, *graph_ids: str) -> None:
    """Have each graph's next step walk it. Call this after the write.

    After a crash in between, the graph is walked when it has nothing left to run.
    """
    resolved = {"_id": {"$in": [id for id in graph_ids if id]}, RESOLVED: True}
    with finishing("The processes were changed"):
        if any(graph_ids) and data.processgraphs.count(resolved):
            data.processgraphs.update_where(resolved, {RESOLVED: False})


def note_change(data: Data, member: Document, written: Mapping[str, Any]) -> None:
    """Call mark_unresolved if a write outside a step has finished, revived or relinked a member."""
    states = {member["state"], written["state"]} if "state" in written else set()
    if states - {WAITING, RUNNING} or not _EDGE_FIELDS.isdisjoint(written):
        mark_unresolved(data, member["processgraphid"])
