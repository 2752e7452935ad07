"""Executors, which run processes and are unique by name in their colony.

A removed executor stays as an UNREGISTERED record until its name is registered again. Ids are not
unique: a lookup by id returns the oldest executor, and an update by id changes all that have it.
"""

from functools import partial
from typing import Any

from velocity._core.document import Document
from velocity._core.errors import DuplicateKeyError, NotFoundError, UniqueError
from velocity.py.colonyos.constants import APPROVED, PENDING, REJECTED, UNREGISTERED
from velocity.py.colonyos.identity.handover import hand_over, remove_executors
from velocity.py.colonyos.identity.unique_ids import change_id, move_automation, take_id
from velocity.py.colonyos.storage.heartbeats import last_heartbeat
from velocity.py.colonyos.storage.records import StoredForm
from velocity.py.colonyos.storage.step import Step
from velocity.py.colonyos.storage.store import (
    Data,
    Store,
    check_text,
    check_texts,
    checked,
    checked_int,
    id_or_new,
    now,
)
from velocity.py.colonyos.types.identity import Allocations, Capabilities, Executor
from velocity.py.values.ids import new_id

REGISTERED = {"state": {"$ne": UNREGISTERED}}
_KEPT = ("requirefuncreg", "sequence")  # when a removed executor is registered again
_STORED = StoredForm(Executor, last=("colonyname", "executorname", "requirefuncreg"))


class Executors(Store):
    """Executors of colonies, which need not exist."""

    def add_executor(
        self, executor: Executor, *, replace: bool = False, unique_id: bool = False
    ) -> None:
        """Add an executor in the state `PENDING`, with `commissiontime` set to now.

        It replaces an `UNREGISTERED` executor of the same name, keeping that one's
        `requirefuncreg`. If several callers add the same name concurrently, one succeeds.

        Args:
            executor: The executor. An empty `executorid` is replaced with a new id.
            replace: If True, a registered executor of the same name is removed in the same
                transaction, as by `remove_executor_by_name`.
            unique_id: If True, no other registered executor of the colony may have the id.

        Raises:
            DuplicateKeyError: If the colony already has a registered executor with this name and
                `replace` is False, or with this id and `unique_id` is True.
        """
        data = self._data
        id, fields = executor_document(data, executor)
        check_text(fields["executorid"], "executor.executorid")
        fields.update(state=PENDING, commissiontime=now())
        step = partial(_register, data, id, fields, replace, unique_id)
        try:
            old = self._atomically(step)
        except UniqueError:  # another caller has added the name, and the step will find it
            old = self._atomically(step)
        if old is not None and old["state"] != UNREGISTERED:
            self._atomically(partial(requeue_late_claims, data, old))
        executor.executorid = fields["executorid"]

    def set_allocations(
        self, colony_name: str, executor_name: str, allocations: Allocations
    ) -> None:
        """Replace an executor's allocations.

        Args:
            colony_name: The colony's name.
            executor_name: The executor's name.
            allocations: The new allocations.

        Raises:
            NotFoundError: If the executor does not exist.
        """
        _ = self._data
        self._set(colony_name, executor_name, {"allocations": _allocations_text(allocations)})

    def update_executor_capabilities(
        self, colony_name: str, executor_name: str, capabilities: Capabilities
    ) -> None:
        """Replace an executor's capabilities.

        Args:
            colony_name: The colony's name.
            executor_name: The executor's name.
            capabilities: The new hardware and software.

        Raises:
            NotFoundError: If the executor does not exist.
        """
        _ = self._data
        self._set(colony_name, executor_name, {"capabilities": _capabilities_text(capabilities)})

    def get_executors(self) -> list[Executor]:
        """Return the executors of all colonies, except `UNREGISTERED` ones."""
        data = self._data
        return [
            executor_of(data, each) for each in data.executors.find(REGISTERED, sort="sequence")
        ]

    def get_executor_by_id(
        self, executor_id: str, *, colony_name: str | None = None
    ) -> Executor | None:
        """Return the oldest executor with this id, in any state, or None.

        Args:
            executor_id: The executor's id.
            colony_name: The colony to search. There, a registered executor takes precedence over
                an `UNREGISTERED` one. By default, all colonies are searched.
        """
        data = self._data
        check_text(executor_id, "executor_id")
        wanted = {"executorid": executor_id}
        if colony_name is not None:
            check_text(colony_name, "colony_name")
            wanted["colonyname"] = colony_name
        found = data.executors.find_one(wanted, sort="sequence")
        if colony_name is not None and found is not None and found["state"] == UNREGISTERED:
            found = data.executors.find_one({**wanted, **REGISTERED}, sort="sequence") or found
        return None if found is None else executor_of(data, found)

    def get_executors_by_colony_name(self, colony_name: str) -> list[Executor]:
        """Return a colony's executors, in any state.

        Args:
            colony_name: The colony's name.
        """
        data = self._data
        check_text(colony_name, "colony_name")
        found = data.executors.find({"colonyname": colony_name}, sort="sequence")
        return [executor_of(data, each) for each in found]

    def get_executor_by_name(self, colony_name: str, executor_name: str) -> Executor | None:
        """Return the colony's executor with this name, in any state, or None.

        Args:
            colony_name: The colony's name.
            executor_name: The executor's name.
        """
        data = self._data
        check_texts(colony_name=colony_name, executor_name=executor_name)
        found = data.executors.find_one(_named(colony_name, executor_name))
        return None if found is None else executor_of(data, found)

    def get_executors_by_blueprint_id(self, blueprint_id: str) -> list[Executor]:
        """Return a blueprint's executors, in any state.

        Args:
            blueprint_id: The blueprint's id.
        """
        data = self._data
        check_text(blueprint_id, "blueprint_id")
        found = data.executors.find({"blueprintid": blueprint_id}, sort="sequence")
        return [executor_of(data, each) for each in found]

    def approve_executor(self, executor: Executor) -> None:
        """Set the object and every executor with its id, in any colony, to `APPROVED`.

        Args:
            executor: The executor, identified by `executorid`.
        """
        self._decide(executor, APPROVED)

    def reject_executor(self, executor: Executor) -> None:
        """Set the object and every executor with its id, in any colony, to `REJECTED`.

        Args:
            executor: The executor, identified by `executorid`.
        """
        self._decide(executor, REJECTED)

    def approve_executor_by_name(self, colony_name: str, executor_name: str) -> None:
        """Set the state of one colony's executor to `APPROVED`.

        Args:
            colony_name: The colony's name.
            executor_name: The executor's name.

        Raises:
            NotFoundError: If the executor does not exist or is `UNREGISTERED`.
        """
        self._set(colony_name, executor_name, {"state": APPROVED}, REGISTERED)

    def reject_executor_by_name(self, colony_name: str, executor_name: str) -> None:
        """Set the state of one colony's executor to `REJECTED`.

        Args:
            colony_name: The colony's name.
            executor_name: The executor's name.

        Raises:
            NotFoundError: If the executor does not exist or is `UNREGISTERED`.
        """
        self._set(colony_name, executor_name, {"state": REJECTED}, REGISTERED)

    def mark_alive(self, executor: Executor) -> None:
        """Set the stored `lastheardfromtime` to now. The object is not changed.

        Args:
            executor: The executor, identified by `executorid`.
        """
        data = self._data
        wanted = {"executorid": _id(executor)}
        data.executors.update_where(wanted, {"lastheardfromtime": now()})

    def change_executor_id(
        self,
        colony_name: str,
        old_executor_id: str,
        new_executor_id: str,
        *,
        unique_id: bool = False,
    ) -> None:
        """Change an executor's id. Processes that were assigned to it keep the old id.

        Args:
            colony_name: The colony's name.
            old_executor_id: The current id.
            new_executor_id: The new id.
            unique_id: If True, only the oldest registered executor with the old id is changed, and
                no other registered executor of the colony may have the new id. The processes that
                it is running get the new id too, so that it can still close them.

        Raises:
            NotFoundError: With `unique_id`, if no registered executor has the old id.
            DuplicateKeyError: With `unique_id`, if another one has the new id.
        """
        data = self._data
        check_texts(
            colony_name=colony_name,
            old_executor_id=old_executor_id,
            new_executor_id=new_executor_id,
        )
        if unique_id:
            among = {"colonyname": colony_name, **REGISTERED}
            old = {"colonyname": colony_name, "executorid": old_executor_id}

            def change(step: Step) -> None:
                change_id("executor", among, old_executor_id, new_executor_id, step)
                hand_over(step, data, _held_by(old), new_executor_id)

            def move_late_claims(step: Step) -> None:
                moved = hand_over(step, data, _held_by(old), new_executor_id)
                if not moved or data.executors.count({**old, **REGISTERED}):
                    step.rollback()

            self._atomically(change)
            self._atomically(move_late_claims)
            return
        data.executors.update_where(
            {"executorid": old_executor_id, "colonyname": colony_name},
            {"executorid": new_executor_id},
        )

    def remove_executor_by_name(self, colony_name: str, executor_name: str) -> None:
        """Mark an executor as `UNREGISTERED`, remove its functions and requeue its processes.

        Its record remains, and its finished processes keep its id.

        Args:
            colony_name: The colony's name.
            executor_name: The executor's name.

        Raises:
            NotFoundError: If the executor does not exist.
        """
        data = self._data
        check_texts(colony_name=colony_name, executor_name=executor_name)
        named = _named(colony_name, executor_name)

        def step(run: Step) -> Document:
            found = run.find_committed("executors", named)
            if not found:
                raise _missing(colony_name, executor_name)
            unregister(run, data, found[0])
            return found[0]

        self._atomically(partial(requeue_late_claims, data, self._atomically(step)))

    def remove_executors_by_colony_name(self, colony_name: str) -> None:
        """Delete a colony's executors and functions, and requeue its running processes.

        Args:
            colony_name: The colony's name.
        """
        _ = self._data
        check_text(colony_name, "colony_name")
        remove_executors(self, colony_name)

    def count_executors(self) -> int:
        """Return the number of executors in all colonies, except `UNREGISTERED` ones."""
        return self._data.executors.count({"state": {"$lt": UNREGISTERED}})

    def count_executors_by_colony_name(self, colony_name: str) -> int:
        """Return the number of a colony's executors, in any state.

        Args:
            colony_name: The colony's name.
        """
        data = self._data
        check_text(colony_name, "colony_name")
        return data.executors.count({"colonyname": colony_name})

    def count_executors_by_colony_name_and_state(self, colony_name: str, state: int) -> int:
        """Return the number of a colony's executors in a state.

        Args:
            colony_name: The colony's name.
            state: The state to match.
        """
        data = self._data
        check_text(colony_name, "colony_name")
        wanted = {"colonyname": colony_name, "state": checked_int(state, "state")}
        return data.executors.count(wanted)

    def _set(
        self,
        colony_name: str,
        executor_name: str,
        fields: dict[str, Any],
        only: dict[str, Any] | None = None,
    ) -> None:
        data = self._data
        check_texts(colony_name=colony_name, executor_name=executor_name)
        named = {**_named(colony_name, executor_name), **(only or {})}
        if data.executors.find_one_and_update(named, fields) is None:
            raise _missing(colony_name, executor_name)

    def _decide(self, executor: Executor, state: int) -> None:
        data = self._data
        if data.executors.update_where({"executorid": _id(executor)}, {"state": state}):
            executor.state = state


def executor_document(data: Data, executor: Executor) -> tuple[str, dict[str, Any]]:
    """Return the id and the fields of a new document. Raises SchemaError."""
    checked(executor, Executor, "executor")
    id = id_or_new(executor.executorid, "executor.executorid")
    check_texts(colonyname=executor.colonyname, executorname=executor.executorname)
    fields = _STORED.fields(
        executor,
        executorid=id,
        capabilities=_capabilities_text(executor.capabilities),
        allocations=_allocations_text(executor.allocations),
        sequence=data.sequence.next(),
    )
    return new_id(), fields


def _register(
    data: Data,
    id: str,
    fields: dict[str, Any],
    replace: bool,
    unique_id: bool,
    step: Step,
) -> Document | None:
    """Add an executor, and return the document that had its name."""
    colony_name, name = fields["colonyname"], fields["executorname"]
    old = next(iter(step.find_committed("executors", _named(colony_name, name))), None)
    if old is not None and old["state"] != UNREGISTERED:
        if not replace:
            raise DuplicateKeyError(f"executor {name!r} of colony {colony_name!r} already exists")
        _release(step, data, old)
    if unique_id:
        among = {"colonyname": colony_name, **REGISTERED}
        take_id(step, "executor", fields["executorid"], among, None if old is None else old.id)
        # Another executor may have taken the id of a removed one.
        if old is not None and not data.executors.count(
            {**among, "executorid": old["executorid"], "_id": {"$ne": old.id}}
        ):
            move_automation(step, colony_name, old["executorid"], fields["executorid"])
    if old is None:
        step.insert("executors", id, fields)
    else:
        renewed = {key: value for key, value in fields.items() if key not in _KEPT}
        step.update("executors", old.id, renewed)
    return old


def unregister(step: Step, data: Data, executor: Document) -> None:
    """Mark an executor as UNREGISTERED, remove its functions and requeue its processes."""
    step.update("executors", executor.id, {"state": UNREGISTERED})
    _release(step, data, executor)


def requeue_late_claims(data: Data, executor: Document, step: Step) -> None:
    """Requeue the processes that an executor claimed while it was being removed."""
    same_id = {"colonyname": executor["colonyname"], "executorid": executor["executorid"]}
    # Found first: a process that a new executor with this id claims afterwards is its own.
    if not hand_over(step, data, _held_by(executor)) or data.executors.count(
        {**same_id, **REGISTERED}
    ):
        step.rollback()


def _release(step: Step, data: Data, executor: Document) -> None:
    if executor["state"] != UNREGISTERED:  # otherwise another executor may have its id
        hand_over(step, data, _held_by(executor))
    step.remove("functions", _named(executor["colonyname"], executor["executorname"]))


def _held_by(executor: Document | dict[str, str]) -> dict[str, str]:
    return {"colonyname": executor["colonyname"], "assignedexecutorid": executor["executorid"]}


def _named(colony_name: str, executor_name: str) -> dict[str, str]:
    return {"colonyname": colony_name, "executorname": executor_name}


def _missing(colony_name: str, executor_name: str) -> NotFoundError:
    return NotFoundError(f"executor {executor_name!r} does not exist in colony {colony_name!r}")


def _id(executor: Executor) -> str:
    id = checked(executor, Executor, "executor").executorid
    check_text(id, "executorid")
    return id


def _capabilities_text(capabilities: Capabilities) -> str:
    return checked(capabilities, Capabilities, "capabilities").to_json()


def _allocations_text(allocations: Allocations) -> str:
    return checked(allocations, Allocations, "allocations").to_json()


def executor_of(data: Data, document: Document) -> Executor:
    """The executor that a document holds."""
    return _STORED.record(
        document,
        lastheardfromtime=last_heartbeat(data, document),
        capabilities=Capabilities.from_json(document["capabilities"]),
        allocations=Allocations.from_json(document["allocations"]),
    )
