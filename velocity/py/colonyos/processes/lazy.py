"""Converts documents to processes lazily.

A field is computed from the document on first access, so an executor pays only for the fields that
it reads.
"""

from collections.abc import Callable
from typing import Any

from velocity._core.document import Document, FromDocument, object_of
from velocity.py.colonyos.constants import ENV
from velocity.py.colonyos.processes.attributes import attributes_of
from velocity.py.colonyos.processes.transitions import exec_deadline
from velocity.py.colonyos.resources import millicores_text, size_text
from velocity.py.colonyos.serialization.json_values import read_own_json
from velocity.py.colonyos.storage.store import Data
from velocity.py.colonyos.types.identity import GPU
from velocity.py.colonyos.types.process import Attribute, Process
from velocity.py.colonyos.types.spec import Conditions, Filesystem, FunctionSpec


def process_of(data: Data, document: Document) -> Process:
    """Return the process in a document, with its attributes."""
    if not len(data.possible_attributes):
        return object_of(Process, document)
    return stored_process(document, attributes_of(data, document.id, document))


def stored_process(document: Document, attributes: list[Attribute] | None = None) -> Process:
    """Return the process in a document, with the given attributes."""
    process = object_of(Process, document)
    if attributes:
        process.attributes = attributes
        process.spec = object_of(FunctionSpec, document)
        process.spec.env = {
            each.key: each.value for each in attributes if each.attributetype == ENV
        }
    return process


def _conditions(document: Document) -> Conditions:
    stored = document["conditions"]
    return Conditions(
        document["colonyname"],
        document["executornames"] or [],
        document["executortype"],
        stored["locationname"],
        stored["dependencies"],
        document["nodes"],
        millicores_text(document["cpu"]),
        document["processes"],
        document["processespernode"],
        size_text(document["mem"]),
        size_text(document["storage"]),
        GPU.from_json(stored["gpu"]) if stored["gpu"] else GPU(mem=size_text(0)),
        stored["walltime"],
    )


def list_of(text: str) -> list[Any]:
    """Decode the result of list_text()."""
    value: list[Any] = read_own_json(text) if text else []
    return value


def _filesystem(text: str) -> Filesystem:
    return Filesystem.from_json(text) if text else Filesystem()


def _empty(kind: type[Any]) -> Callable[[Document], Any]:
    """Return the getter of a field that documents do not store. Its default is empty."""
    return lambda document: kind()


def _install_lazy_fields(cls: type[Any], **fields: Any) -> None:
    """Install a FromDocument descriptor for each field of a dataclass.

    A field's source is a path in the document, a path and a parser for the string there, or a
    callable that takes the document, such as a class. The default is the field's name.
    """
    for name in cls.__dataclass_fields__:
        source = fields.get(name, name)
        arguments = (
            source
            if isinstance(source, tuple)
            else (None, source)
            if callable(source)
            else (source,)
        )
        setattr(cls, name, FromDocument(name, *arguments))


_install_lazy_fields(
    Process,
    processid="_id",
    execdeadline=exec_deadline,
    attributes=_empty(list),
    spec=FunctionSpec,
    input=("in", list_of),
    output=("out", list_of),
)
_install_lazy_fields(
    FunctionSpec,
    nodename="spec.nodename",
    funcname="spec.funcname",
    args=("spec.args", read_own_json),
    kwargs=("spec.kwargs", read_own_json),
    priority="spec.priority",
    conditions=_conditions,
    fs=("spec.fs", _filesystem),
    env=_empty(dict),
    channels="spec.channels",
)
