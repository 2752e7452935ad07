"""The limits on the function and workflow specifications that clients submit."""

from typing import Any

from velocity.py.colonyos.constants import PRIORITY_MAX, PRIORITY_MIN
from velocity.py.colonyos.serialization.json_keys import fold
from velocity.py.colonyos.server.access import Request
from velocity.py.colonyos.server.protocol.decoding import decode_object, without_lone_surrogates
from velocity.py.colonyos.server.protocol.errors import access_denied, bad_request
from velocity.py.colonyos.types.spec import FunctionSpec, WorkflowSpec

CHANNELS_MAX = 100  # of a process
WORKFLOW_MAX = 50_000  # function specifications, which one transaction stores
ITEMS_MAX = 500_000  # dependencies, or environment variables, in one submission


def check_function_spec(spec: FunctionSpec) -> None:
    if not PRIORITY_MIN <= spec.priority <= PRIORITY_MAX:
        raise bad_request(
            f"priority must be from {PRIORITY_MIN} to {PRIORITY_MAX}, got {spec.priority}"
        )
    if len(spec.channels) > CHANNELS_MAX:
        raise bad_request(
            f"a process must have at most {CHANNELS_MAX} channels, got {len(spec.channels)}"
        )
    _check_count(len(spec.env), ITEMS_MAX, "environment variables")


def read_workflow(values: dict[str, Any]) -> WorkflowSpec:
    """Convert a JSON object to a workflow, and check its limits."""
    for key, value in values.items():  # first, because the conversion takes much longer
        if fold(key) == "functionspecs" and isinstance(value, list):
            _check_count(len(value), WORKFLOW_MAX, "functions")
    workflow = WorkflowSpec.read(values, True)
    specs = workflow.functionspecs
    for spec in specs:
        check_function_spec(spec)
    _check_count(sum(len(it.conditions.dependencies) for it in specs), ITEMS_MAX, "dependencies")
    _check_count(sum(len(it.env) for it in specs), ITEMS_MAX, "environment variables")
    return workflow


def _check_count(count: int, most: int, what: str) -> None:
    if count > most:
        raise bad_request(f"a submission must have at most {most} {what}, got {count}")


def check_same_colony(named: str, colony_name: str, what: str) -> None:
    """Raise RequestError if part of a message names a colony other than the authorized one."""
    if named not in ("", colony_name):
        raise access_denied(f"{what} must be in colony {colony_name!r}, got {named!r:.80}")


def workflow_to_store(request: Request, colony_name: str, text: str) -> str:
    """Return the workflow of a cron or generator, checked now so that its runs do not fail."""
    workflow = read_workflow(decode_object(text.encode(), "workflowspec"))
    check_same_colony(workflow.colonyname, colony_name, "the workflow")
    request.adapter.check_workflow(colony_name, workflow, initiatorname=request.caller_name)
    return without_lone_surrogates(text)
