"""Converts the rows of ColonyOS's tables to objects. Each function raises SchemaError.

A row has an attribute for each column that tables.py lists, with NULL replaced by the zero value.
"""

from datetime import datetime
from typing import Any

from velocity._core.errors import SchemaError
from velocity.py.colonyos.resources import millicores_text
from velocity.py.colonyos.serialization.json_values import read_json
from velocity.py.colonyos.storage.store import checked
from velocity.py.colonyos.types.automation import Cron, Generator, GeneratorArg
from velocity.py.colonyos.types.blueprint import Blueprint, BlueprintDefinition, BlueprintHistory
from velocity.py.colonyos.types.content import File, Log, Reference, S3Object, Snapshot
from velocity.py.colonyos.types.graph import ProcessGraph
from velocity.py.colonyos.types.identity import (
    GPU,
    Allocations,
    Capabilities,
    Colony,
    Executor,
    Function,
    FunctionArg,
    Location,
    User,
)
from velocity.py.colonyos.types.process import Attribute, Process
from velocity.py.colonyos.types.spec import Conditions, Filesystem, FunctionSpec


def colony(row: Any) -> Colony:
    return Colony(row.colony_id, row.name)


def user(row: Any) -> User:
    return User(row.colony_name, row.user_id, _name(row), row.email, row.phone)


def location(row: Any) -> Location:
    return Location(
        row.location_id, _name(row), row.colony_name, row.description, row.long, row.lat
    )


def executor(row: Any) -> Executor:
    capabilities = {name: _json(row, name, list) for name in ("hardware", "software")}
    return Executor(
        executorid=row.executor_id,
        executortype=row.executor_type,
        executorname=_name(row),
        colonyname=row.colony_name,
        state=row.state,
        requirefuncreg=row.require_func_reg,
        commissiontime=row.commissiontime,
        lastheardfromtime=row.lastheardfrom,
        locationname=row.location_name,
        capabilities=Capabilities.read(capabilities, True),
        allocations=Allocations.read(_json(row, "allocations", dict), True),
        blueprintid=row.blueprint_id,
        blueprintgen=row.blueprint_gen,
    )


def function(row: Any) -> Function:
    return Function(
        functionid=row.function_id,
        executorname=row.executor_name,
        executortype=row.executor_type,
        colonyname=row.colony_name,
        funcname=row.funcname,
        description=row.description,
        args=[FunctionArg.from_dict(each or {}) for each in _json(row, "args", list)],
        counter=row.counter,
        minwaittime=row.minwaittime,
        maxwaittime=row.maxwaittime,
        minexectime=row.minexectime,
        maxexectime=row.maxexectime,
        avgwaittime=row.avgwaittime,
        avgexectime=row.avgexectime,
        locationname=row.location_name,
    )


def process(row: Any) -> Process:
    """The attributes, which include `env`, are rows of another table."""
    return Process(
        processid=row.process_id,
        initiatorid=row.initiator_id,
        initiatorname=row.initiator_name,
        assignedexecutorid=row.assigned_executor_id,
        isassigned=row.is_assigned,
        state=row.state,
        prioritytime=row.prioritytime,
        submissiontime=row.submission_time,
        starttime=row.start_time,
        endtime=row.end_time,
        waitdeadline=row.wait_deadline,
        execdeadline=row.exec_deadline,
        retries=row.retries,
        spec=_spec(row),
        waitforparents=row.wait_for_parents,
        parents=row.parents,
        children=row.children,
        processgraphid=row.processgraph_id,
        input=_json(row, "input", list),
        output=_json(row, "output", list),
        errors=row.errors,
    )


def _spec(row: Any) -> FunctionSpec:
    conditions = Conditions(
        colonyname=row.target_colony_name,
        executornames=row.target_executor_names,
        executortype=row.executor_type,
        locationname=row.location_name,
        dependencies=row.dependencies,
        nodes=row.nodes,
        cpu=millicores_text(row.cpu),
        processes=row.processes,
        processespernode=row.processes_per_node,
        mem=_size(row, "memory"),
        storage=_size(row, "storage"),
        gpu=GPU(row.gpuname, _size(row, "gpumem"), _gpu_count(row.gpucount)),
        walltime=row.walltime,
    )
    return FunctionSpec(
        nodename=row.nodename,
        funcname=row.funcname,
        args=_json(row, "args", list),
        kwargs=_json(row, "kwargs", dict),
        priority=row.priority,
        maxwaittime=row.max_wait_time,
        maxexectime=row.max_exec_time,
        maxretries=row.max_retries,
        conditions=conditions,
        label=row.label,
        fs=Filesystem.read(_json(row, "fs", dict), True),
        channels=row.channels,
    )


def attribute(row: Any) -> tuple[Attribute, datetime]:
    found = Attribute(
        attributeid=row.attribute_id,
        targetid=row.target_id,
        targetcolonyname=row.target_colony_name,
        targetprocessgraphid=row.processgraph_id,
        state=row.state,
        attributetype=row.attribute_type,
        key=row.key,
        value=row.value,
    )
    return found, row.added


def graph(row: Any) -> ProcessGraph:
    return ProcessGraph(
        processgraphid=row.processgraph_id,
        initiatorid=row.initiator_id,
        initiatorname=row.initiator_name,
        colonyname=row.target_colony_name,
        rootprocessids=row.roots,
        state=row.state,
        submissiontime=row.submission_time,
        starttime=row.start_time,
        endtime=row.end_time,
    )


def generator(row: Any) -> Generator:
    return Generator(
        generatorid=row.generator_id,
        initiatorid=row.initiator_id,
        initiatorname=row.initiator_name,
        colonyname=row.colony_name,
        name=row.name,
        workflowspec=row.workflow_spec,
        trigger=row.trigger,
        timeout=row.timeout,
        firstpack=row.firstpack,
        lastrun=row.lastrun,
    )


def generator_arg(row: Any) -> GeneratorArg:
    return GeneratorArg(row.generatorarg_id, row.generator_id, row.colony_name, row.arg)


def cron(row: Any) -> Cron:
    return Cron(
        cronid=row.cron_id,
        initiatorid=row.initiator_id,
        initiatorname=row.initiator_name,
        colonyname=row.colony_name,
        name=row.name,
        cronexpression=row.cron_expr,
        interval=row.interval,
        random=row.random,
        nextrun=row.next_run,
        lastrun=row.last_run,
        workflowspec=row.workflow_spec,
        prevprocessgraphid=row.prev_processgraph_id,
        waitforprevprocessgraph=row.wait_for_prev_processgraph,
    )


def log(row: Any) -> tuple[Log, datetime]:
    return Log(row.process_id, row.colony_name, row.executor_name, row.msg, row.ts), row.added


def file(row: Any) -> File:
    content = S3Object(
        server=row.s3_server,
        port=row.s3_port,
        tls=row.s3_tls,
        accesskey=row.s3_accesskey,
        secretkey=row.s3_secretkey,
        region=row.s3_region,
        encryptionkey=row.s3_enckey,
        encryptionalg=row.s3_encalg,
        object=row.s3_obj,
        bucket=row.s3_bucket,
    )
    return File(
        fileid=row.file_id,
        colonyname=row.colony_name,
        label=row.label,
        name=row.name,
        size=row.size,
        sequencenr=row.seqnr,
        checksum=row.checksum,
        checksumalg=row.checksum_alg,
        ref=Reference(row.protocol, content),
        added=row.added,
    )


def snapshot(row: Any) -> Snapshot:
    return Snapshot(
        row.snapshot_id, row.colony_name, row.label, _name(row), row.file_ids, row.added
    )


def definition(row: Any) -> BlueprintDefinition:
    found = BlueprintDefinition.from_json(row.data)
    found.blueprintdefinitionid = row.id
    return found


def blueprint(row: Any) -> Blueprint:
    found = Blueprint.from_json(row.data)
    found.blueprintid = row.id
    return found


def history(row: Any) -> BlueprintHistory:
    return BlueprintHistory(
        historyid=row.id,
        blueprintid=row.blueprint_id,
        kind=row.kind,
        namespace=row.namespace,
        name=row.name,
        generation=row.generation,
        spec=_json(row, "spec", dict),
        status=_json(row, "status", dict),
        timestamp=row.timestamp,
        changedby=row.changed_by,
        changetype=row.change_type,
    )


def _name(row: Any) -> str:
    """Return the name in a column that holds `colony:name`. Both parts may contain colons."""
    name: str = row.name
    prefix = f"{row.colony_name}:"
    if not name.startswith(prefix):
        raise SchemaError(f"name must begin with {prefix!r:.80}, got {name!r:.80}")
    return name.removeprefix(prefix)


def _json(row: Any, column: str, kind: type[Any]) -> Any:
    """Decode a column that holds a JSON array or object. "" and null count as empty."""
    text = getattr(row, column)
    value = read_json(text, column) if text else None
    return kind() if value is None else checked(value, kind, column)


def _size(row: Any, column: str) -> str:
    """Format bytes exactly, because the queue compares them. All units are multiples of these."""
    size = getattr(row, column)
    if size == 0:
        return ""
    for unit, factor in (("Ki", 1024), ("K", 1000)):
        if size > 0 and size % factor == 0:
            return f"{size // factor}{unit}"
    raise SchemaError(f"{column} must be 0 or a positive multiple of 1000 or 1024, got {size}")


def _gpu_count(text: str) -> int:
    try:
        return int(text or 0)
    except ValueError:
        raise SchemaError(f"gpucount must be an integer, got {text!r:.80}") from None
