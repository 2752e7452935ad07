"""The processes and crons through which executors reconcile blueprints."""

from typing import Any

from velocity._core.errors import SchemaError
from velocity.py.colonyos.automation.crons import cron_document
from velocity.py.colonyos.blueprints.definitions import definition_of_kind
from velocity.py.colonyos.processes.documents import new_process
from velocity.py.colonyos.processes.lazy import process_of
from velocity.py.colonyos.storage.step import Step
from velocity.py.colonyos.storage.store import Data, now
from velocity.py.colonyos.types.automation import Cron
from velocity.py.colonyos.types.blueprint import Blueprint, HandlerSpec
from velocity.py.colonyos.types.process import Process
from velocity.py.colonyos.types.spec import Conditions, FunctionSpec, WorkflowSpec

CRON_INTERVAL = 60  # seconds

Initiator = tuple[str, str]  # id and name


def is_complete(handler: HandlerSpec) -> bool:
    return bool(handler.executorType and handler.functionName)


def submit_call(
    data: Data,
    step: Step,
    blueprint: Blueprint,
    handler: HandlerSpec,
    initiator: Initiator,
    **kwargs: Any,
) -> Process:
    """Submit a process that calls the handler for one blueprint."""
    spec = _call(blueprint, handler, blueprintName=blueprint.metadata.name, **kwargs)
    process = Process.create(spec)
    process.initiatorid, process.initiatorname = initiator
    new = new_process(data, process, now())
    step.insert("processes", new.id, new.fields)
    return process_of(data, step.get("processes", new.id))


def add_missing_cron(
    data: Data, step: Step, blueprint: Blueprint, handler: HandlerSpec, initiator: Initiator
) -> None:
    """Add the cron that calls the handler for all blueprints of this kind and location."""
    named = cron_filter(blueprint)
    if data.crons.find_one(named) is not None:
        return
    cron = Cron(
        initiatorid=initiator[0],
        initiatorname=initiator[1],
        colonyname=named["colonyname"],
        name=named["name"],
        interval=CRON_INTERVAL,
        workflowspec=WorkflowSpec(named["colonyname"], [_call(blueprint, handler)]).to_json(),
        waitforprevprocessgraph=True,
    )
    step.insert("crons", *cron_document(data, cron))


def is_reconciliation(data: Data, cron: Cron) -> bool:
    """Return True if a cron only calls the handler of a kind. Anyone can choose such a name."""
    if not cron.name.startswith("reconcile-") or cron.interval != CRON_INTERVAL:
        return False
    try:
        calls = WorkflowSpec.from_json(cron.workflowspec).functionspecs
    except SchemaError:
        return False
    match calls:
        case [FunctionSpec(args=[], kwargs={"kind": str(kind), **others}) as call]:
            definition = definition_of_kind(data, cron.colonyname, kind)
            if definition is not None and not others and not call.env:
                handler, called = (
                    definition.spec.handler,
                    (call.conditions.executortype, call.funcname),
                )
                return called == (handler.executorType, handler.functionName)
    return False


def cron_filter(blueprint: Blueprint) -> dict[str, str]:
    """Return the colony and name of a blueprint's cron. Clients derive the same name."""
    metadata = blueprint.metadata
    suffix = f"-{metadata.locationname}" if metadata.locationname else ""
    return {"colonyname": metadata.colonyname, "name": f"reconcile-{blueprint.kind}{suffix}"}


def _call(blueprint: Blueprint, handler: HandlerSpec, **kwargs: Any) -> FunctionSpec:
    return FunctionSpec(
        nodename=f"{handler.executorType}-{handler.functionName}",
        funcname=handler.functionName,
        kwargs={"kind": blueprint.kind, **kwargs},
        maxexectime=-1,
        maxretries=-1,
        conditions=Conditions(
            colonyname=blueprint.metadata.colonyname,
            executortype=handler.executorType,
            locationname=blueprint.metadata.locationname,
        ),
    )
