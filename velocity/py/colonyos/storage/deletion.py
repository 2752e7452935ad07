"""Deletes documents together with their dependents, in one transaction of a bounded size.

Only ids and a few small fields are read, so the size of the documents does not matter.
"""

from collections.abc import Callable, Iterable
from typing import Any, NamedTuple

from velocity._core.document import Document
from velocity._core.errors import ConflictError, ConsistencyError
from velocity.py.colonyos.constants import RUNNING
from velocity.py.colonyos.storage.collections import RESOLVED
from velocity.py.colonyos.storage.cutoff import CUTOFF_FIELDS
from velocity.py.colonyos.storage.operations import NO_SPACE
from velocity.py.colonyos.storage.step import Step
from velocity.py.colonyos.storage.store import Store
from velocity.py.records.enums import Consistency

DELETIONS_MAX = 2000  # in one transaction
_UNLIMITED = 2**31 - 2

Filters = dict[str, dict[str, Any]]  # by collection

_OWNER_FIELDS = {
    "processgraphs": {"processes": "processgraphid"},
    "processes": {"attributes": "targetid"},
    "generators": {"generatorargs": "generatorid"},
    "blueprints": {"blueprinthistory": "blueprintid"},
}


class Target(NamedTuple):
    """The documents to delete: the matches of a filter that `select` returns."""

    collection: str
    filter: dict[str, Any]
    select: Callable[[Step, list[Document]], list[Document]] = lambda _, found: found
    fields: tuple[str, ...] = ()  # that `select` reads
    cascade: bool = True

    def projection(self) -> list[str]:
        """Return the fields that a removal reads."""
        return sorted({"colonyname", "processgraphid", *self.fields, *CUTOFF_FIELDS})


class _TooLargeError(Exception):
    """The work does not fit in one transaction."""


class Deletion:
    """The deletions of one step, which conflicts with any write to their documents."""

    def __init__(self, store: Store, step: Step, room: int) -> None:
        self.step, self._store, self._room = step, store, room

    def add_all(self, targets: Iterable[Target]) -> None:
        for target in targets:
            collection = self._store.db[target.collection]
            found = collection.find(target.filter, limit=self._room + 1, fields=target.projection())
            self.add(target, found.documents)

    def add(self, target: Target, found: list[Document]) -> None:
        """Delete some of a target's matches."""
        if len(found) > self._room:
            raise _TooLargeError
        name, step, ids = target.collection, self.step, []
        is_checked = not is_eventual(self._store, name)
        selected = target.select(step, found)
        unresolve_graphs(self._store, step, selected)
        for document in selected:
            if is_checked:
                step.require_unchanged(name, document)
            if step.discard(name, document.id):
                ids.append(document.id)
        self._room -= len(ids)
        if ids:
            self.add_all(Target(*each) for each in dependents(target, {"$in": ids}).items())


def try_deletion(
    store: Store, fill: Callable[[Deletion], object], room: int = DELETIONS_MAX
) -> bool:
    """Make one attempt. Return False, having changed nothing, if it is too large or conflicts.

    It also fails if a client of a cluster would have to write to an eventual collection.
    """
    try:
        with store._begin() as step:
            fill(Deletion(store, step, room))
            if step.follow_ups:
                raise _TooLargeError
    except _TooLargeError, ConflictError, ConsistencyError:
        return False
    return True


def delete_or_begin(
    store: Store, fill: Callable[[Deletion], object], begin: Callable[[Step], None]
) -> None:
    """Delete in one transaction, or else run `begin`, which starts an operation.

    A full database cannot store an operation, so it gets one transaction of any size.
    """
    committed: list[Store] = []

    def first_step(step: Step) -> None:
        step.follow_ups += (committed.append,)
        begin(step)

    if not try_deletion(store, fill):
        try:
            store._atomically(first_step)
        except NO_SPACE:
            if committed or not try_deletion(store, fill, _UNLIMITED):
                raise


def dependents(target: Target, owner: str | dict[str, Any]) -> Filters:
    """Return what is deleted with a target's documents. `owner` is a condition on their ids."""
    fields = _OWNER_FIELDS.get(target.collection, {}) if target.cascade else {}
    return {name: {field: owner} for name, field in fields.items()}


def unresolve_graphs(store: Store, step: Step, deleted: list[Document]) -> None:
    """Have the next step of each unfinished graph that loses a member walk it."""
    if ids := list({each.get("processgraphid", "") for each in deleted} - {""}):
        data, resolved = store._data, {"_id": {"$in": ids}, RESOLVED: True}
        for graph in data.processgraphs.find(resolved, fields=["state"]):
            unfinished = {"processgraphid": graph.id, "state": {"$lte": RUNNING}}
            if step.contains("processgraphs", graph.id) and (
                graph["state"] <= RUNNING or data.processes.count(unfinished)
            ):
                step.update("processgraphs", graph.id, {RESOLVED: False})


def is_eventual(store: Store, name: str) -> bool:
    """Return True if a cluster would not commit the collection's writes with the others."""
    return store.db[name].consistency == Consistency.EVENTUAL
