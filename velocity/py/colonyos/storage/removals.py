"""Removes any number of documents.

A removal is first tried as one transaction. If that is too large or conflicts, it becomes an
operation that removes a page at a time. A page that fails is split. A single document that fails is
deleted alone, in the step that begins the removal of its dependents, so none is ever orphaned.
"""

import json
import math
from collections.abc import Callable, Iterator
from dataclasses import dataclass

from velocity._core.document import Document
from velocity.py.colonyos.constants import WAITING
from velocity.py.colonyos.storage.batches import BATCH, index_order, pages
from velocity.py.colonyos.storage.cutoff import Cutoff
from velocity.py.colonyos.storage.deletion import (
    Deletion,
    Filters,
    Target,
    delete_or_begin,
    dependents,
    is_eventual,
    try_deletion,
    unresolve_graphs,
)
from velocity.py.colonyos.storage.holds import Hold
from velocity.py.colonyos.storage.operations import Operation, follow_up, resumable
from velocity.py.colonyos.storage.step import Step
from velocity.py.colonyos.storage.store import Store, check_texts, now

PARTS = 4  # into which a page is split
POSTPONED_MAX = 8  # pages


def remove_matching(store: Store, name: str, /, **wanted: str) -> None:
    """Remove the documents that have these field values, without dependents. Raises SchemaError."""
    _ = store._data
    check_texts(**wanted)
    remove_all(store, {name: wanted}, cascade=False)


def remove_work(store: Store, work: Hold) -> None:
    """Remove processes or graphs, and keep them from being assigned until they are gone."""
    may_wait = work.collection == "processgraphs" or work.state in (None, WAITING)
    remove_all(store, {work.collection: work.filter()}, work if may_wait else None)


def remove_all(
    store: Store, filters: Filters, hold: Hold | None = None, cascade: bool = True
) -> None:
    """Remove the documents that match now, in the order of the collections."""
    targets = [Target(*each, cascade=cascade) for each in filters.items()]

    def begin(step: Step) -> None:
        fence = store._data.sequence.fence()
        begin_removal(step, filters, hold and hold._replace(until=now()), fence, cascade)

    delete_or_begin(store, lambda deletion: deletion.add_all(targets), begin)


def remove_one(
    store: Store, target: Target, check: Callable[[Step], None] = lambda _: None
) -> None:
    """Remove the document that a target specifies by id, unless `check` raises in that step."""
    Sweep(store, check).remove_alone(target, target.filter["_id"])


def begin_removal(
    step: Step, filters: Filters, hold: Hold | None, fence: int | None = None, cascade: bool = True
) -> None:
    """Have the documents that match when the step commits removed after it. See Cutoff."""
    arguments = {"filters": json.dumps(filters), "cascade": cascade, "fence": fence}
    follow_up(step, "remove", arguments, hold)


@resumable("remove")
def _remove(operation: Operation, filters: str, cascade: bool, fence: int | None) -> None:
    sweep = Sweep(operation.store, operation.check, Cutoff(operation, fence))
    for name, filter in json.loads(filters).items():
        sweep.remove(Target(name, filter, cascade=cascade))


@dataclass
class Sweep:
    """Removes documents in batches. Each step calls `check` first."""

    store: Store
    check: Callable[[Step], None] = lambda _: None
    cutoff: Cutoff | None = None
    size: int = BATCH
    limit: float = math.inf  # matches after which it reads no more pages

    def remove(self, target: Target) -> None:
        for _ in self.remove_in_steps(target):
            pass

    def remove_in_steps(self, target: Target) -> Iterator[None]:
        """Yield after each page.

        Pages that fail come last, or writers at the head of a queue would follow the sweep.
        """
        name, filter = target.collection, target.filter
        postponed: list[list[Document]] = []
        keys, read = index_order(name, filter), 0
        for page in pages(self.store.db[name], filter, keys, target.projection(), self.size):
            if self.cutoff:
                self.cutoff.check_clock(page)
            due = self._due(target, page)
            if due and not self._try_page(target, due):
                postponed.append(due)
            if len(postponed) > POSTPONED_MAX:
                self._split(target, postponed.pop())
            yield
            read += len(page)
            if read >= self.limit:
                break
        for page in reversed(postponed):
            self._split(target, page)
            yield

    def remove_alone(self, target: Target, id: str) -> None:
        """Delete a document with its dependents, if it still matches."""

        def find(step: Step) -> list[Document]:
            self.check(step)
            return self._reread(target, [id])

        delete_or_begin(
            self.store,
            lambda deletion: deletion.add(target, find(deletion.step)),
            lambda step: self._delete_owner(target, find(step), step),
        )

    def _reread(self, target: Target, ids: list[str]) -> list[Document]:
        """Return the current versions of those that are still due, in the same order."""
        wanted = {**target.filter, "_id": {"$in": ids}}
        found = self.store.db[target.collection].find(wanted, fields=target.projection())
        by_id = {each.id: each for each in found}
        return self._due(target, [by_id[id] for id in ids if id in by_id])

    def _due(self, target: Target, page: list[Document]) -> list[Document]:
        cutoff, state = self.cutoff, target.filter.get("state")
        return [each for each in page if cutoff is None or cutoff.includes(each, state)]

    def _try_page(self, target: Target, page: list[Document]) -> bool:
        def fill(deletion: Deletion) -> None:
            self.check(deletion.step)
            deletion.add(target, page)

        def select(step: Step) -> list[str]:
            self.check(step)
            return [each.id for each in target.select(step, page)]

        if is_eventual(self.store, target.collection) and not dependents(target, ""):
            self.store.db[target.collection].delete_many(self.store._atomically(select))
            return True
        return try_deletion(self.store, fill)

    def _split(self, target: Target, page: list[Document]) -> None:
        if len(page) == 1:
            self.remove_alone(target, page[0].id)
            return
        size = math.ceil(len(page) / PARTS)
        for at in reversed(range(0, len(page), size)):
            part = self._reread(target, [each.id for each in page[at : at + size]])
            if part and not self._try_page(target, part):
                self._split(target, part)

    def _delete_owner(self, target: Target, found: list[Document], step: Step) -> None:
        """Delete one document, and begin the removal of its dependents."""
        if not (found and target.select(step, found)):
            return
        name, id = target.collection, found[0].id
        if "state" in target.filter:  # the other fields are immutable, so writers need not conflict
            step.require_unchanged(name, found[0])
        step.discard(name, id)
        unresolve_graphs(self.store, step, found)
        if rest := dependents(target, id):
            hold = Hold(found[0]["colonyname"], id) if "processes" in rest else None
            begin_removal(step, rest, hold)
