"""Stores objects as given, with the states and times that the add_* methods would reset."""

from collections.abc import Callable, Iterable, Iterator
from dataclasses import replace
from itertools import groupby, islice
from typing import Any

from velocity._core.errors import DuplicateKeyError, SchemaError, UniqueError
from velocity.py.colonyos.automation.crons import cron_document
from velocity.py.colonyos.automation.generator_args import arg_fields
from velocity.py.colonyos.automation.generators import generator_document
from velocity.py.colonyos.blueprints.blueprints import blueprint_document
from velocity.py.colonyos.blueprints.definitions import definition_document
from velocity.py.colonyos.blueprints.history import history_document
from velocity.py.colonyos.content.files import file_document
from velocity.py.colonyos.content.logs import log_fields
from velocity.py.colonyos.content.snapshots import snapshot_document
from velocity.py.colonyos.identity.colonies import colony_document
from velocity.py.colonyos.identity.executors import executor_document
from velocity.py.colonyos.identity.functions import function_document
from velocity.py.colonyos.identity.locations import location_document
from velocity.py.colonyos.identity.users import user_document
from velocity.py.colonyos.processes.attributes import attribute_document, state_mark
from velocity.py.colonyos.processes.documents import attributes_with_env, process_document
from velocity.py.colonyos.processes.transitions import STATE_NAMES, sort_key
from velocity.py.colonyos.processes.unresolved import mark_unresolved
from velocity.py.colonyos.serialization.json_time import utc
from velocity.py.colonyos.storage.sequence import FILES, raise_counter
from velocity.py.colonyos.storage.store import (
    Data,
    Store,
    checked_count,
    checked_int,
    id_or_new,
    now,
)
from velocity.py.colonyos.types.automation import Cron, Generator, GeneratorArg
from velocity.py.colonyos.types.blueprint import Blueprint, BlueprintDefinition, BlueprintHistory
from velocity.py.colonyos.types.content import File, Log, Snapshot
from velocity.py.colonyos.types.graph import ProcessGraph
from velocity.py.colonyos.types.identity import Colony, Executor, Function, Location, User
from velocity.py.colonyos.types.process import Attribute, Process
from velocity.py.colonyos.workflows.graphs import graph_document
from velocity.py.records.operation import BatchOperation
from velocity.py.values.ids import new_id

BATCH = 500  # objects

NewDocument = tuple[str, dict[str, Any]]  # the id and the fields


class Loading(Store):
    """Bulk loading, for moving a site."""

    def load(self, objects: Iterable[Any], *, last_sequencenr: int = 0) -> int:
        """Store objects as given, and return their number.

        Unlike the `add_*` methods, this keeps states, times, `retries`, `prioritytime` and
        `sequencenr`, and does not modify the objects. Their order becomes the insertion order.
        References between them are not checked. Set the server id with `set_server_id`.

        The call is not atomic. Consecutive objects of one type are written in atomic batches of
        500, and the batches before an error remain stored.

        Args:
            objects: Any number of `Colony`, `User`, `Executor`, `Location`, `Function`, `Process`,
                `Attribute`, `ProcessGraph`, `Generator`, `GeneratorArg`, `Cron`, `Log`, `File`,
                `Snapshot`, `BlueprintDefinition`, `Blueprint` and `BlueprintHistory` objects. A
                `Log` or an `Attribute` can be paired with the time it was added, which retention
                uses, as `(object, datetime)`. The default is now, or for the attributes inside a
                process its `submissiontime`.
            last_sequencenr: The highest `sequencenr` that a file has had, if that file was removed.
                Files that are added later get numbers above this and above those of loaded files.

        Raises:
            DuplicateKeyError: If an id or a unique name already exists.
        """
        data = self._data
        if not isinstance(objects, Iterable):
            raise SchemaError(f"objects must be an iterable, got {type(objects).__name__}")
        if checked_count(last_sequencenr, "last_sequencenr"):
            raise_counter(data.security, FILES, last_sequencenr)
        count = 0
        for _, run in groupby(objects, _type_of):
            while batch := list(islice(run, BATCH)):
                _store(self._data, batch)
                count += len(batch)
        return count


def _type_of(item: Any) -> type:
    return type(item[0] if isinstance(item, tuple) and item else item)


def _store(data: Data, batch: list[Any]) -> None:
    inserts = [each for item in batch for each in _inserts(data, item)]
    if isinstance(batch[0], File):  # first, so that a concurrent add_file gets a higher number
        numbers = (checked_int(each.sequencenr, "file.sequencenr") for each in batch)
        raise_counter(data.security, FILES, max(numbers))
    try:
        data.db.batch(inserts)
    except (DuplicateKeyError, UniqueError) as error:
        raise DuplicateKeyError.from_error(error).amend(position=None) from None
    except SchemaError as error:
        raise error.amend(position=None) from None  # the caller does not see the batch
    if isinstance(batch[0], Process):
        mark_unresolved(data, *{each.processgraphid for each in batch})


def _inserts(data: Data, item: Any) -> Iterator[BatchOperation]:
    added = None
    if isinstance(item, tuple) and len(item) == 2 and isinstance(item[0], (Log, Attribute)):
        item, added = item[0], utc(item[1], "the time added")
    if isinstance(item, Process):
        id, fields = _process(data, item)
        yield _insert("processes", (id, fields))
        for each in _attributes_of(id, item):
            yield _insert("attributes", attribute_document(data, each, fields["submissiontime"]))
    elif isinstance(item, Attribute):
        id, fields = attribute_document(data, item, added or now())
        fields["statesequence"] = state_mark(data, item.targetid)
        yield _insert("attributes", (id, fields))
    elif isinstance(item, Log):
        yield _insert("logs", (new_id(), log_fields(data, item, added or now())))
    else:
        for kind, (collection, document) in _OTHERS.items():
            if isinstance(item, kind):
                yield _insert(collection, document(data, item))
                return
        raise SchemaError(
            f"each item of objects must be a stored ColonyOS type, got {type(item).__name__}"
        )


def _insert(collection: str, document: NewDocument) -> BatchOperation:
    return BatchOperation("insert", collection, *document)


def _process(data: Data, process: Process) -> NewDocument:
    submitted = utc(process.submissiontime, "process.submissiontime")
    id, fields = process_document(data, process, submitted)
    for name in ("starttime", "endtime", "waitdeadline"):
        fields[name] = utc(getattr(process, name), f"process.{name}")
    fields["retries"] = checked_int(process.retries, "process.retries")
    fields["prioritytime"] = checked_int(process.prioritytime, "process.prioritytime")
    state = _checked_state(process.state, "process.state")
    fields["order"] = sort_key(state, process.prioritytime, fields["starttime"], fields["endtime"])
    return id, fields


def _attributes_of(id: str, process: Process) -> list[Attribute]:
    """Return a process's attributes, and one for each item of env that they lack."""
    if not process.attributes and not process.spec.env:
        return []
    every = attributes_with_env(id, process, process.spec.conditions.colonyname)
    given = process.attributes or []
    ids = {each.attributeid for each in given}
    return given + [
        replace(each, state=process.state) for each in every if each.attributeid not in ids
    ]


def _graph(data: Data, graph: ProcessGraph) -> NewDocument:
    _checked_state(graph.state, "process_graph.state")
    id, fields = graph_document(data, graph, graph.submissiontime)
    return id, {**fields, "starttime": graph.starttime, "endtime": graph.endtime}


def _checked_state(state: int, what: str) -> int:
    if checked_int(state, what) not in range(len(STATE_NAMES)):
        raise SchemaError(f"{what} must be between 0 and {len(STATE_NAMES) - 1}, got {state}")
    return state


def _generator_arg(data: Data, arg: GeneratorArg) -> NewDocument:
    return id_or_new(arg.id, "generator_arg.id"), arg_fields(data, arg)


_OTHERS: dict[type, tuple[str, Callable[[Data, Any], NewDocument]]] = {
    ProcessGraph: ("processgraphs", _graph),
    File: ("files", lambda _, file: file_document(file)),
    Colony: ("colonies", colony_document),
    User: ("users", user_document),
    Executor: ("executors", executor_document),
    Location: ("locations", location_document),
    Function: ("functions", function_document),
    Generator: ("generators", generator_document),
    GeneratorArg: ("generatorargs", _generator_arg),
    Cron: ("crons", cron_document),
    Snapshot: ("snapshots", snapshot_document),
    BlueprintDefinition: ("blueprintdefinitions", definition_document),
    Blueprint: ("blueprints", blueprint_document),
    BlueprintHistory: ("blueprinthistory", history_document),
}
