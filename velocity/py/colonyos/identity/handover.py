"""Takes the running processes from an executor's id: back to the queue, or to a new id.

The step that changes the executor handles the first batch, and an operation handles the rest.
"""

from collections.abc import Iterable
from functools import partial
from typing import Any

from velocity._core.document import Document
from velocity.py.colonyos.constants import RUNNING
from velocity.py.colonyos.processes.requeueing import requeued
from velocity.py.colonyos.storage.batches import BATCH, index_order, pages, within_bytes
from velocity.py.colonyos.storage.cutoff import Cutoff
from velocity.py.colonyos.storage.deletion import Deletion, Target, delete_or_begin
from velocity.py.colonyos.storage.holds import Hold
from velocity.py.colonyos.storage.operations import Operation, follow_up, resumable
from velocity.py.colonyos.storage.removals import Sweep
from velocity.py.colonyos.storage.step import Step
from velocity.py.colonyos.storage.store import Data, Store


def hand_over(step: Step, data: Data, held: dict[str, str], new_id: str | None = None) -> bool:
    """Requeue the running matches, or give them to `new_id`. Return True if there are any."""
    found = data.processes.find({**held, "state": RUNNING}, limit=BATCH)
    batch = list(within_bytes(found))
    _update(data, step, batch, new_id)
    if found.has_more or len(batch) < len(found.documents):
        follow_up(step, "hand over", {"held": held, "new_id": new_id})
    return bool(batch)


def remove_executors(store: Store, colony_name: str) -> None:
    """Delete a colony's executors and functions, and requeue its running processes."""

    def fill(deletion: Deletion) -> None:
        deletion.add_all(_targets(colony_name))
        hand_over(deletion.step, store._data, {"colonyname": colony_name})

    arguments, hold = {"colony": colony_name}, Hold(colony_name)
    delete_or_begin(store, fill, lambda step: follow_up(step, "remove executors", arguments, hold))


def _targets(colony_name: str) -> list[Target]:
    return [Target(name, {"colonyname": colony_name}) for name in ("executors", "functions")]


@resumable("remove executors")
def _remove_executors(operation: Operation, colony: str) -> None:
    """Nothing is assigned meanwhile, so no running process belongs to a new executor."""
    for target in _targets(colony):
        Sweep(operation.store, operation.check, Cutoff(operation)).remove(target)
    _hand_over(operation, {"colonyname": colony}, None, also_later=True)


@resumable("hand over")
def _hand_over(
    operation: Operation, held: dict[str, str], new_id: str | None, also_later: bool = False
) -> None:
    """A process that started after the operation belongs to a new executor with the same id."""
    store, cutoff = operation.store, Cutoff(operation)
    running: dict[str, Any] = {**held, "state": RUNNING}

    def is_due(process: Document) -> bool:
        return (also_later or cutoff.includes(process, RUNNING)) and all(
            process[name] == value for name, value in running.items()
        )

    def batch(ids: list[str], step: Step) -> list[str]:
        due = [each for each in store._data.processes.get_many(ids) if each and is_due(each)]
        first = list(within_bytes(due))
        _update(store._data, step, first, new_id)
        return [each.id for each in due[len(first) :]]

    for page in pages(store._data.processes, running, index_order("processes", running)):
        cutoff.check_clock(page)
        ids = [each.id for each in page]
        while ids:
            ids = operation.atomically(partial(batch, ids))


def _update(data: Data, step: Step, processes: Iterable[Document], new_id: str | None) -> None:
    for each in processes:
        step.remember("processes", each)
        fields = requeued(data, each) if new_id is None else {"assignedexecutorid": new_id}
        step.update("processes", each.id, fields)
