"""Attributes: key-value pairs that belong to a process.

An attribute's state follows its process's without a write. A process stores a unique number with
each change of state. An attribute stores the complement of the number that its process had when the
attribute's state was set, and its own state applies until that number changes. The numbers of
different clients are not ordered, so they are compared only for equality.

An attribute of an earlier release has a positive number instead, and the higher number applies.
"""

import json
from collections.abc import Iterable, Mapping
from datetime import datetime
from functools import partial
from typing import Any

from velocity._core.document import Document
from velocity._core.errors import DuplicateKeyError, NotFoundError
from velocity.py.colonyos.identifiers import attribute_id
from velocity.py.colonyos.processes.holders import held
from velocity.py.colonyos.storage.cutoff import Cutoff
from velocity.py.colonyos.storage.deletion import Target, delete_or_begin
from velocity.py.colonyos.storage.operations import Operation, follow_up, resumable
from velocity.py.colonyos.storage.removals import (
    Sweep,
    remove_all,
    remove_matching,
)
from velocity.py.colonyos.storage.step import Step
from velocity.py.colonyos.storage.store import (
    Data,
    Store,
    check_text,
    check_texts,
    checked,
    checked_int,
    delete_by_id,
    document_by_id,
    insert_once,
    now,
)
from velocity.py.colonyos.types.process import Attribute

_FEW = 16  # enough attributes for most processes; a small limit keeps the query in the core
_NEW_PROCESS = ~0  # the state mark while a process has not changed state, or does not exist
_OUTSIDE_GRAPHS = {"targetprocessgraphid": ""}
_IN_GRAPHS = {"targetprocessgraphid": {"$gt": ""}}


class Attributes(Store):
    """Attributes of processes, which need not exist."""

    def add_attribute(self, attribute: Attribute, *, executor_id: str | None = None) -> None:
        """Add an attribute with its own state.

        Args:
            attribute: The attribute. An empty `attributeid` is derived from its target, key and
                type.
            executor_id: If given, the executor that must be running the target process. Otherwise
                the process need not exist.

        Raises:
            DuplicateKeyError: If the id already exists, that is, the target has an attribute with
                this key and type.
            NotFoundError: If `executor_id` is given and the process does not exist.
            PermissionDeniedError: If it is assigned to an executor other than `executor_id`.
            ProcessStateError: If `executor_id` is given and the process is not `RUNNING`.
        """
        data = self._data
        id, fields = attribute_document(data, attribute, now())
        target = attribute.targetid

        def step(holder: str, run: Step) -> None:
            process = held(run.get("processes", target), target, holder)
            _insert(run, attribute, id, {**fields, "statesequence": ~process["statesequence"]})

        if executor_id is None:
            fields["statesequence"] = state_mark(data, target)
            insert_once(data.attributes, id, fields, _what(attribute))
        else:
            self._atomically(partial(step, executor_id))
        attribute.attributeid = id

    def add_attributes(self, attributes: list[Attribute]) -> None:
        """Add several attributes atomically, each as `add_attribute` does.

        Args:
            attributes: The attributes.
        """
        data = self._data
        added = now()
        given = checked(attributes, list, "attributes")
        made = [attribute_document(data, each, added) for each in given]
        marks = {id: state_mark(data, id) for id in {each.targetid for each in given}}
        for _, fields in made:
            fields["statesequence"] = marks[fields["targetid"]]

        def step(run: Step) -> None:
            for attribute, (id, fields) in zip(given, made):
                _insert(run, attribute, id, fields)

        self._atomically(step)
        for attribute, (id, _) in zip(given, made):
            attribute.attributeid = id

    def get_attribute_by_id(self, attribute_id: str) -> Attribute:
        """Return the attribute with this id.

        Args:
            attribute_id: The attribute's id.

        Raises:
            NotFoundError: If the attribute does not exist.
        """
        data = self._data
        check_text(attribute_id, "attribute_id")
        found = document_by_id(data.attributes, attribute_id)
        if found is None:
            raise NotFoundError(f"attribute {attribute_id!r} does not exist")
        return _with_states(data, [found])[0]

    def get_attributes_by_colony_name(self, colony_name: str) -> list[Attribute]:
        """Return a colony's attributes.

        Args:
            colony_name: The colony's name.
        """
        data = self._data
        check_text(colony_name, "colony_name")
        return _found(data, {"targetcolonyname": colony_name})

    def get_attribute(self, target_id: str, key: str, attribute_type: int) -> Attribute:
        """Return a process's attribute with this key and type.

        Args:
            target_id: The process's id.
            key: The attribute's key.
            attribute_type: `IN`, `OUT`, `ERR` or `ENV`.

        Raises:
            NotFoundError: If the attribute does not exist.
        """
        data = self._data
        check_texts(target_id=target_id, key=key)
        checked_int(attribute_type, "attribute_type")
        wanted = {"targetid": target_id, "key": key, "attributetype": attribute_type}
        found = data.attributes.find_one(wanted, sort="sequence")
        if found is None:
            raise NotFoundError(
                f"process {target_id!r} has no attribute {key!r} of type {attribute_type}"
            )
        return _with_states(data, [found])[0]

    def get_attributes(self, target_id: str) -> list[Attribute]:
        """Return a process's attributes.

        Args:
            target_id: The process's id.
        """
        data = self._data
        check_text(target_id, "target_id")
        return _found(data, {"targetid": target_id})

    def get_attributes_by_type(self, target_id: str, attribute_type: int) -> list[Attribute]:
        """Return a process's attributes of one type.

        Args:
            target_id: The process's id.
            attribute_type: `IN`, `OUT`, `ERR` or `ENV`.
        """
        data = self._data
        check_text(target_id, "target_id")
        checked_int(attribute_type, "attribute_type")
        return _found(data, {"targetid": target_id, "attributetype": attribute_type})

    def update_attribute(self, attribute: Attribute) -> None:
        """Update the value of an attribute.

        Args:
            attribute: The attribute. Only `attributeid` and `value` are used.

        Raises:
            NotFoundError: If the attribute does not exist.
        """
        data = self._data
        id = checked(attribute, Attribute, "attribute").attributeid
        check_texts(attributeid=id, value=attribute.value)
        if data.attributes.find_one_and_update({"_id": id}, {"value": attribute.value}) is None:
            raise NotFoundError(f"attribute {id!r} does not exist")

    def set_attribute_state(self, process_id: str, state: int) -> None:
        """Set the state of all attributes of a process.

        Args:
            process_id: The process's id.
            state: The new state.
        """
        data = self._data
        check_text(process_id, "process_id")
        data.attributes.update_where(
            {"targetid": process_id},
            {"state": checked_int(state, "state"), "statesequence": state_mark(data, process_id)},
        )

    def remove_attribute_by_id(self, attribute_id: str) -> None:
        """Remove the attribute with this id, if there is one.

        Args:
            attribute_id: The attribute's id.
        """
        data = self._data
        check_text(attribute_id, "attribute_id")
        delete_by_id(data.attributes, attribute_id)

    def remove_all_attributes_by_colony_name(self, colony_name: str) -> None:
        """Remove a colony's attributes, inside and outside graphs.

        Args:
            colony_name: The colony's name.
        """
        self._remove(colony_name, {})

    def remove_all_attributes_by_colony_name_with_state(self, colony_name: str, state: int) -> None:
        """Remove a colony's attributes that have this state and are outside graphs.

        Args:
            colony_name: The colony's name.
            state: The state to match.
        """
        self._remove_in_state(colony_name, _OUTSIDE_GRAPHS, state)

    def remove_all_attributes_by_process_graph_id(self, process_graph_id: str) -> None:
        """Remove the attributes of a process graph's processes.

        Args:
            process_graph_id: The graph's id.
        """
        _ = self._data
        check_text(process_graph_id, "process_graph_id")
        wanted = {"targetprocessgraphid": process_graph_id}
        remove_all(self, {"attributes": wanted})

    def remove_all_attributes_in_process_graphs_by_colony_name(self, colony_name: str) -> None:
        """Remove a colony's attributes in graphs.

        Args:
            colony_name: The colony's name.
        """
        self._remove(colony_name, _IN_GRAPHS)

    def remove_all_attributes_in_process_graphs_by_colony_name_with_state(
        self, colony_name: str, state: int
    ) -> None:
        """Remove a colony's attributes that have this state and are in graphs.

        Args:
            colony_name: The colony's name.
            state: The state to match.
        """
        self._remove_in_state(colony_name, _IN_GRAPHS, state)

    def remove_attributes_by_target_id(self, target_id: str, attribute_type: int) -> None:
        """Remove a process's attributes of one type.

        Args:
            target_id: The process's id.
            attribute_type: `IN`, `OUT`, `ERR` or `ENV`.
        """
        _ = self._data
        check_text(target_id, "target_id")
        checked_int(attribute_type, "attribute_type")
        wanted = {"targetid": target_id, "attributetype": attribute_type}
        remove_all(self, {"attributes": wanted})

    def remove_all_attributes_by_target_id(self, target_id: str) -> None:
        """Remove all attributes of a process.

        Args:
            target_id: The process's id.
        """
        _ = self._data
        check_text(target_id, "target_id")
        remove_all(self, {"attributes": {"targetid": target_id}})

    def remove_all_attributes(self) -> None:
        """Remove every attribute of every colony."""
        remove_matching(self, "attributes")

    def _remove(self, colony_name: str, where: Mapping[str, Any]) -> None:
        _ = self._data
        check_text(colony_name, "colony_name")
        wanted = {"targetcolonyname": colony_name, **where}
        remove_all(self, {"attributes": wanted})

    def _remove_in_state(self, colony_name: str, where: Mapping[str, Any], state: int) -> None:
        data = self._data
        check_text(colony_name, "colony_name")
        checked_int(state, "state")
        wanted = {"targetcolonyname": colony_name, **where}
        arguments = {"filter": json.dumps(wanted), "state": state}
        delete_or_begin(
            self,
            lambda deletion: deletion.add_all([_in_state(data, wanted, state)]),
            lambda step: follow_up(step, "remove attributes", arguments),
        )


def attribute_document(
    data: Data, attribute: Attribute, added: datetime
) -> tuple[str, dict[str, Any]]:
    """The id and fields of an attribute whose process is new. Raises SchemaError."""
    checked(attribute, Attribute, "attribute")
    check_texts(attributeid=attribute.attributeid, targetid=attribute.targetid, key=attribute.key)
    checked_int(attribute.attributetype, "attributetype")
    fields = {
        "targetid": attribute.targetid,
        "targetcolonyname": attribute.targetcolonyname,
        "targetprocessgraphid": attribute.targetprocessgraphid,
        "state": attribute.state,
        "attributetype": attribute.attributetype,
        "key": attribute.key,
        "value": attribute.value,
        "added": added,
        "statesequence": _NEW_PROCESS,
        "sequence": data.sequence.next(),
    }
    id = attribute.attributeid or attribute_id(
        attribute.targetid, attribute.key, attribute.attributetype
    )
    return id, fields


def _insert(step: Step, attribute: Attribute, id: str, fields: dict[str, Any]) -> None:
    if step.contains("attributes", id):
        raise DuplicateKeyError(f"{_what(attribute)} already exists")
    step.insert("attributes", id, fields)


def state_mark(data: Data, target_id: str) -> int:
    """Return the `statesequence` for an attribute whose state is being set."""
    process = document_by_id(data.processes, target_id)
    return _NEW_PROCESS if process is None else ~process["statesequence"]


def effective_state(attribute: Document, process: Document | None) -> int:
    """Return the attribute's state, or its process's if that was set later."""
    decides, mark = attribute, attribute["statesequence"]
    if process is not None:
        number = process["statesequence"]
        if number != ~mark if mark < 0 else number > mark:
            decides = process
    state: int = decides["state"]
    return state


def attributes_of(data: Data, target_id: str, process: Document | None) -> list[Attribute]:
    """Return a target's attributes in insertion order. `process` is its document, if any."""
    if not len(data.possible_attributes):
        return []
    wanted = {"targetid": target_id}
    found = data.attributes.find(wanted, sort="sequence", limit=_FEW)
    if found.has_more:
        found = data.attributes.find(wanted, sort="sequence")
    return [_attribute(each, process) for each in found]


@resumable("remove attributes")
def _remove_in_batches(operation: Operation, filter: str, state: int) -> None:
    target = _in_state(operation.store._data, json.loads(filter), state)
    Sweep(operation.store, operation.check, Cutoff(operation)).remove(target)


def _in_state(data: Data, filter: dict[str, Any], state: int) -> Target:
    """Return the matching attributes whose effective state is `state`."""

    def select(step: Step, found: list[Document]) -> list[Document]:
        selected = []
        for attribute, process in zip(found, _processes(data, found)):
            if effective_state(attribute, process) == state:
                selected.append(attribute)
                if process is not None:
                    step.remember("processes", process)
        return selected

    return Target("attributes", filter, select, ("targetid", "state", "statesequence"))


def _processes(data: Data, attributes: Iterable[Document]) -> list[Document | None]:
    """Return the process of each attribute, or None where it does not exist."""
    ids = {each["targetid"] for each in attributes}
    known = {id: document_by_id(data.processes, id) for id in ids}
    return [known[each["targetid"]] for each in attributes]


def _found(data: Data, filter: Mapping[str, Any]) -> list[Attribute]:
    return _with_states(data, data.attributes.find(filter, sort="sequence").documents)


def _with_states(data: Data, found: list[Document]) -> list[Attribute]:
    return [_attribute(each, process) for each, process in zip(found, _processes(data, found))]


def _attribute(document: Document, process: Document | None) -> Attribute:
    return Attribute(
        attributeid=document.id,
        targetid=document["targetid"],
        targetcolonyname=document["targetcolonyname"],
        targetprocessgraphid=document["targetprocessgraphid"],
        state=effective_state(document, process),
        attributetype=document["attributetype"],
        key=document["key"],
        value=document["value"],
    )


def _what(attribute: Attribute) -> str:
    return (
        f"attribute {attribute.key!r} (type {attribute.attributetype}) "
        f"of process {attribute.targetid!r}"
    )
