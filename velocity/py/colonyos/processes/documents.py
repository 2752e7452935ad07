"""Converts a process to its document. lazy.py does the reverse.

Free-form values (input, output) and values that are only read as a whole (gpu, fs) are stored as
JSON strings, or as "" when empty. So are arguments that a document cannot store as they are.
Resource amounts are numbers. The fields of the specification that queries use are top-level fields,
and the others are in the objects `spec` and `conditions`. `env` is stored as the process's ENV
attributes.
"""

from copy import copy
from dataclasses import dataclass
from datetime import datetime
from functools import lru_cache
from operator import attrgetter
from typing import Any

from velocity.py.colonyos.constants import ENV, WAITING, ZERO_TIME
from velocity.py.colonyos.processes.attributes import attribute_document
from velocity.py.colonyos.processes.transitions import sort_key, wait_deadline
from velocity.py.colonyos.resources import millicores, size_bytes, size_text
from velocity.py.colonyos.serialization.json_kinds import wrong
from velocity.py.colonyos.serialization.json_time import unix_nanoseconds, utc
from velocity.py.colonyos.serialization.json_values import to_hold, write_json
from velocity.py.colonyos.storage.store import Data, check_integers, check_texts, checked, id_or_new
from velocity.py.colonyos.types.identity import GPU
from velocity.py.colonyos.types.process import PRIORITY_NANOSECONDS, Attribute, Process
from velocity.py.colonyos.types.spec import Conditions, Filesystem, FunctionSpec

ANY_EXECUTOR = ["*"]  # equivalent to []

_NO_GPU, _NO_FILES = GPU(), Filesystem()

_EMPTY_LISTS: tuple[list[Any], ...] = ([], [], [], [], [])  # the common case

_CACHED_TEXT_MAX = 1000  # characters; long strings of clients must not stay in memory

_read_texts = attrgetter("colonyname", "executortype", "locationname", "cpu", "mem", "storage")
_read_conditions = attrgetter(
    "colonyname",
    "executortype",
    "locationname",
    "nodes",
    "processes",
    "processespernode",
    "cpu",
    "mem",
    "storage",
    "walltime",
)


@dataclass
class NewProcess:
    """A process that is about to be inserted, with its document and its attributes."""

    id: str
    fields: dict[str, Any]
    attributes: list[Attribute]
    documents: list[tuple[str, dict[str, Any]]]  # of the attributes

    def copy_to(self, process: Process) -> None:
        """Set the fields that the insert determined on the caller's object."""
        process.processid = self.id
        process.submissiontime = self.fields["submissiontime"]
        process.prioritytime = self.fields["prioritytime"]
        process.waitdeadline = self.fields["waitdeadline"]
        process.attributes = self.attributes


def new_process(data: Data, process: Process, moment: datetime) -> NewProcess:
    """Return the documents of a process submitted at `moment`, without modifying it.

    Raises SchemaError.
    """
    id, fields = process_document(data, process, moment)
    if not process.attributes and not process.spec.env:
        return NewProcess(id, fields, [], [])
    attributes = attributes_with_env(id, process, fields["colonyname"])
    documents = [attribute_document(data, each, moment) for each in attributes]
    return NewProcess(id, fields, attributes, documents)


def process_document(data: Data, process: Process, moment: datetime) -> tuple[str, dict[str, Any]]:
    """Return the id and the fields of a process submitted at `moment`. Raises SchemaError."""
    spec = checked(process, Process, "process").spec
    conditions = checked(spec, FunctionSpec, "process.spec").conditions
    checked(conditions, Conditions, "process.spec.conditions")
    id = id_or_new(process.processid, "process.processid")
    state, maxwaittime, priority = process.state, spec.maxwaittime, spec.priority
    check_integers("each of spec.maxwaittime and priority", maxwaittime, priority)
    sequence = data.sequence.next()
    prioritytime = unix_nanoseconds(moment) - priority * PRIORITY_NANOSECONDS
    fields = _template(conditions).copy()
    fields["state"] = state
    fields["order"] = sort_key(state, prioritytime, ZERO_TIME, ZERO_TIME)
    fields["isassigned"] = process.isassigned
    fields["waitforparents"] = process.waitforparents
    fields["initiatorname"] = process.initiatorname
    fields["label"] = spec.label
    fields["maxwaittime"] = maxwaittime
    fields["assignedexecutorid"] = process.assignedexecutorid
    fields["processgraphid"] = process.processgraphid
    fields["prioritytime"] = prioritytime
    fields["sequence"] = sequence
    fields["submissiontime"] = moment
    fields["waitdeadline"] = wait_deadline(moment, maxwaittime)
    fields["execdeadline"] = utc(process.execdeadline, "process.execdeadline")
    fields["maxexectime"] = spec.maxexectime
    fields["maxretries"] = spec.maxretries
    fields["initiatorid"] = process.initiatorid
    fields["spec"] = _spec(spec)
    lists = (process.input, process.output, process.errors, process.parents, process.children)
    if lists != _EMPTY_LISTS:
        fields.update(_lists(*lists))
    if conditions.executornames != []:
        fields["executornames"] = pool(conditions.executornames)
    if conditions.dependencies != [] or conditions.gpu != _NO_GPU:
        fields["conditions"] = {
            **fields["conditions"],
            "dependencies": texts(conditions.dependencies, "conditions.dependencies"),
            "gpu": _gpu_json(conditions.gpu),
        }
    return id, fields


def _template(conditions: Conditions) -> dict[str, Any]:
    """Return the fields that the conditions determine, and the initial values of the others.

    Most processes share a few conditions, so the result is cached. Copy it before modifying it.
    """
    given = _read_conditions(conditions)
    try:
        if len("".join(_read_texts(conditions))) <= _CACHED_TEXT_MAX:
            return _cached_template(*given)
    except TypeError:  # a wrong type, for which _build_template raises SchemaError
        pass
    return _build_template(*given)


def _build_template(
    colonyname: str,
    executortype: str,
    locationname: str,
    nodes: int,
    processes: int,
    processespernode: int,
    cpu: str,
    mem: str,
    storage: str,
    walltime: int,
) -> dict[str, Any]:
    check_texts(colonyname=colonyname, executortype=executortype, locationname=locationname)
    counts = (nodes, processes, processespernode)
    check_integers(
        "each of conditions.nodes, processes, processespernode and walltime", *counts, walltime
    )
    # Field lookup is linear, so the order matters: first `spec`, which executors read, then the
    # fields that a claim sets, in that order, then those that indexes read at every write.
    return {
        "spec": {},
        "state": WAITING,
        "isassigned": False,
        "execdeadlineset": True,
        "assignedexecutorid": "",
        "statesequence": 0,
        "starttime": ZERO_TIME,
        "order": 0,
        "countmax": max(counts),
        "colonyname": colonyname,
        "executortype": executortype,
        "sequence": 0,
        "waitforparents": False,
        "initiatorname": "",
        "label": "",
        "maxwaittime": 0,
        "processgraphid": "",
        "prioritytime": 0,
        "executornames": None,
        "locationname": locationname.casefold(),
        "submissiontime": ZERO_TIME,
        "waitdeadline": ZERO_TIME,
        "nodes": nodes,
        "processes": processes,
        "processespernode": processespernode,
        "cpu": millicores(cpu, "conditions.cpu"),
        "mem": size_bytes(mem, "conditions.mem"),
        "storage": size_bytes(storage, "conditions.storage"),
        "endtime": ZERO_TIME,
        "execdeadline": ZERO_TIME,
        "retries": 0,
        "maxexectime": 0,
        "maxretries": 0,
        "initiatorid": "",
        "in": "",
        "out": "",
        "errors": [],
        "parents": [],
        "children": [],
        "conditions": {
            "locationname": locationname,
            "dependencies": [],
            "gpu": "",
            "walltime": walltime,
        },
    }


_cached_template = lru_cache(1024, typed=True)(_build_template)


def _lists(
    input: Any, output: Any, errors: Any, parents: Any, children: Any
) -> dict[str, str | list[str]]:
    return {
        "in": list_text(input, "in"),
        "out": list_text(output, "out"),
        "errors": texts(errors, "errors"),
        "parents": texts(parents, "parents"),
        "children": texts(children, "children"),
    }


def _spec(spec: FunctionSpec) -> dict[str, Any]:
    """Return the parts of a specification that no query uses."""
    nodename, funcname = spec.nodename, spec.funcname
    if type(nodename) is not str or type(funcname) is not str:
        check_texts(nodename=nodename, funcname=funcname)
    args, kwargs = spec.args, spec.kwargs
    args, kwargs = [] if args is None else args, {} if kwargs is None else kwargs
    if not isinstance(args, (list, tuple)):
        wrong("spec.args", list, args)
    checked(kwargs, dict, "spec.kwargs")
    return {
        "funcname": funcname,
        "args": to_hold(args, "spec.args"),
        "kwargs": to_hold(kwargs, "spec.kwargs"),
        "nodename": nodename,
        "priority": spec.priority,
        "channels": texts(spec.channels, "spec.channels"),
        "fs": _filesystem_json(spec.fs),
    }


def pool(executornames: Any) -> list[str] | None:
    """Return the names of the executors that may run a process, or None for the general pool."""
    names = texts(executornames, "conditions.executornames")
    return names if names and names != ANY_EXECUTOR else None


def list_text(value: Any, what: str) -> str:
    """Encode a list as JSON, and None or [] as "". Raises SchemaError for non-JSON values."""
    if value is None or value == []:
        return ""
    if not isinstance(value, (list, tuple)):
        wrong(what, list, value)
    return write_json(value, what)


def texts(value: Any, what: str) -> list[str]:
    """Validate and copy a list of strings. None counts as empty. Raises SchemaError."""
    if value is None or value == []:
        return []
    if not isinstance(value, (list, tuple)):
        wrong(what, list, value)
    for at, each in enumerate(value):
        checked(each, str, f"{what}[{at}]")
    return list(value)


def _filesystem_json(files: Any) -> str:
    """Encode a Filesystem as JSON, and None or the default as ""."""
    if files is None or checked(files, Filesystem, "spec.fs") == _NO_FILES:
        return ""
    text: str = files.to_json()
    return text


def _gpu_json(gpu: Any) -> str:
    """Encode a GPU as JSON with a normalized memory size, and None or the default as ""."""
    if gpu is None or checked(gpu, GPU, "conditions.gpu") == _NO_GPU:
        return ""
    normalised = copy(gpu)
    mem = checked(gpu.mem, str, "conditions.gpu.mem")
    normalised.mem = size_text(size_bytes(mem, "conditions.gpu.mem"))
    text: str = normalised.to_json()
    return text


def attributes_with_env(id: str, process: Process, colony_name: str) -> list[Attribute]:
    """Return the process's attributes and one for each item of env, which takes precedence."""
    env = checked(process.spec.env or {}, dict, "spec.env")
    given = checked(process.attributes or [], list, "attributes")
    for at, each in enumerate(given):
        checked(each, Attribute, f"attributes[{at}]")
    made = [
        Attribute.create(id, colony_name, process.processgraphid, ENV, key, value)
        for key, value in env.items()
    ]
    taken = {each.attributeid for each in made}
    return [each for each in given if each.attributeid not in taken] + made
