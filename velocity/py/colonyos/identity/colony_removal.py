"""Removes a colony with its data.

The colony's own record is removed last, so its name stays taken while any of its data remains.
Every batch checks that record, so none can touch a later colony with the same name.
"""

from contextlib import suppress
from functools import partial

from velocity._core.errors import NotFoundError
from velocity.py.colonyos.scheduling.pauses import set_paused
from velocity.py.colonyos.storage.deletion import Deletion, Target, delete_or_begin, try_deletion
from velocity.py.colonyos.storage.holds import Hold
from velocity.py.colonyos.storage.operations import Operation, end_operation, follow_up, resumable
from velocity.py.colonyos.storage.removals import Sweep
from velocity.py.colonyos.storage.step import Step
from velocity.py.colonyos.storage.store import Store

PASSES_MAX = 2  # over the data of a colony to which clients keep adding

# What creates and claims processes comes first, so that the colony's activity ends.
COLLECTIONS = (
    "users", "executors", "crons", "generators", "processgraphs", "processes", "attributes",
    "generatorargs", "functions", "locations", "snapshots", "files", "logs",
)  # fmt: skip


def remove_colony(store: Store, name: str, blueprints: bool) -> None:
    """Raises NotFoundError."""
    colony = store._data.colonies.find_one({"name": name})
    if colony is None:
        raise _missing(name)
    arguments = {"id": colony.id, "name": name, "blueprints": blueprints}

    def begin(step: Step) -> None:
        _check_record(colony.id, name, step)
        follow_up(step, "remove colony", arguments, Hold(name), key=colony.id)

    delete_or_begin(
        store, partial(_delete_rest, colony.id, name, _targets(name, blueprints)), begin
    )


@resumable("remove colony")
def _remove(operation: Operation, id: str, name: str, blueprints: bool) -> None:
    store, targets = operation.store, _targets(name, blueprints)

    def check(step: Step) -> None:
        operation.check(step)
        _check_record(id, name, step)

    with suppress(NotFoundError):  # it has been removed or renamed by another call
        for _ in range(PASSES_MAX):
            for target in targets:
                count = store.db[target.collection].count(target.filter)
                Sweep(store, check, limit=count).remove(target)
            if try_deletion(store, partial(_delete_rest, id, name, targets)):
                return
        store._atomically(partial(_delete_record, id, name))


def _targets(name: str, blueprints: bool) -> list[Target]:
    fields = {**dict.fromkeys(COLLECTIONS, "colonyname"), "attributes": "targetcolonyname"}
    if blueprints:
        fields.update(blueprints="namespace", blueprintdefinitions="namespace")
    return [Target(collection, {field: name}) for collection, field in fields.items()]


def _delete_rest(id: str, name: str, targets: list[Target], deletion: Deletion) -> None:
    _delete_record(id, name, deletion.step)
    deletion.add_all(targets)


def _delete_record(id: str, name: str, step: Step) -> None:
    _check_record(id, name, step)
    step.delete("colonies", id)
    set_paused(step, name, False)
    end_operation(id, step)


def _check_record(id: str, name: str, step: Step) -> None:
    colony = step.get("colonies", id)
    if colony is None or colony["name"] != name:
        raise _missing(name)


def _missing(name: str) -> NotFoundError:
    return NotFoundError(f"colony {name!r} does not exist")
