"""Processes as they are read back: objects that make their values from a document when they are
first looked at, so that an executor pays for what it reads of a process, and nothing else."""

from __future__ import annotations

from collections.abc import Callable
from typing import Any

from velocity._core.document import Document, FromDocument, object_of
from velocity.py.colonyos.constants import ENV
from velocity.py.colonyos.processes.attributes import attributes_of
from velocity.py.colonyos.processes.requeueing import exec_deadline
from velocity.py.colonyos.resources import millicores_text, size_text
from velocity.py.colonyos.serialization.json_values import read_own_json
from velocity.py.colonyos.storage.store import Data
from velocity.py.colonyos.types.identity import GPU
from velocity.py.colonyos.types.process import Attribute, Process
from velocity.py.colonyos.types.spec import Conditions, Filesystem, FunctionSpec


def process_of(data: Data, document: Document) -> Process:
    """The process that a document holds, with its attributes."""
    if not len(data.attributes):
        return object_of(Process, document)
    return stored_process(document, attributes_of(data, document.id, document))


def stored_process(document: Document, attributes: list[Attribute] | None = None) -> Process:
    """The process that a document holds, with these attributes."""
    process = object_of(Process, document)
    if attributes:
        process.attributes = attributes
        process.spec = object_of(FunctionSpec, document)
        process.spec.env = {
            each.key: each.value for each in attributes if each.attributetype == ENV
        }
    return process


def _conditions(document: Document) -> Conditions:
    held = document["conditions"]
    return Conditions(
        document["colonyname"],
        document["executornames"] or [],
        document["executortype"],
        held["locationname"],
        held["dependencies"],
        document["nodes"],
        millicores_text(document["cpu"]),
        document["processes"],
        document["processespernode"],
        size_text(document["mem"]),
        size_text(document["storage"]),
        GPU.from_json(held["gpu"]) if held["gpu"] else GPU(mem=size_text(0)),
        held["walltime"],
    )


def list_of(text: str) -> list[Any]:
    """The list that list_text has written."""
    value: list[Any] = read_own_json(text) if text else []
    return value


def _files(text: str) -> Filesystem:
    return Filesystem.from_json(text) if text else Filesystem()


def _none(kind: type[Any]) -> Callable[[Document], Any]:
    """What documents do not hold, for processes that have none."""
    return lambda document: kind()


def _come_of_documents(cls: type[Any], **fields: Any) -> None:
    """Have fields of a dataclass come of documents: by a path, a path and what reads its text, or
    what makes them of the document, such as a class. Those not named have their own name there."""
    for name in cls.__dataclass_fields__:
        given = fields.get(name, name)
        of = given if isinstance(given, tuple) else (None, given) if callable(given) else (given,)
        setattr(cls, name, FromDocument(name, *of))


_come_of_documents(
    Process,
    processid="_id",
    execdeadline=exec_deadline,
    attributes=_none(list),
    spec=FunctionSpec,
    input=("in", list_of),
    output=("out", list_of),
)
_come_of_documents(
    FunctionSpec,
    nodename="spec.nodename",
    funcname="spec.funcname",
    args=("spec.args", read_own_json),
    kwargs=("spec.kwargs", read_own_json),
    priority="spec.priority",
    conditions=_conditions,
    fs=("spec.fs", _files),
    env=_none(dict),
    channels="spec.channels",
)
