"""The limits on the function and workflow specifications that clients submit."""

from __future__ import annotations

from velocity.py.colonyos.constants import PRIORITY_MAX, PRIORITY_MIN
from velocity.py.colonyos.server.access import Request
from velocity.py.colonyos.server.protocol.decoding import decode_object, without_lone_surrogates
from velocity.py.colonyos.server.protocol.errors import access_denied, bad_request
from velocity.py.colonyos.types.spec import FunctionSpec, WorkflowSpec

CHANNELS_MAX = 100  # of a process
WORKFLOW_MAX = 10_000  # function specifications, which one transaction stores


def check_function_spec(spec: FunctionSpec) -> None:
    if not PRIORITY_MIN <= spec.priority <= PRIORITY_MAX:
        raise bad_request(
            f"priority must be from {PRIORITY_MIN} to {PRIORITY_MAX}, got {spec.priority}"
        )
    if len(spec.channels) > CHANNELS_MAX:
        raise bad_request(
            f"a process must have at most {CHANNELS_MAX} channels, got {len(spec.channels)}"
        )


def check_workflow_spec(workflow: WorkflowSpec) -> None:
    if (count := len(workflow.functionspecs)) > WORKFLOW_MAX:
        raise bad_request(f"a workflow must have at most {WORKFLOW_MAX} functions, got {count}")
    for spec in workflow.functionspecs:
        check_function_spec(spec)


def check_same_colony(named: str, colony_name: str, what: str) -> None:
    """Raise RequestError if part of a message names a colony other than the authorized one."""
    if named not in ("", colony_name):
        raise access_denied(f"{what} must be in colony {colony_name!r}, got {named!r:.80}")


def workflow_to_store(request: Request, colony_name: str, text: str) -> str:
    """Return the workflow of a cron or generator, checked now so that its runs do not fail."""
    workflow = WorkflowSpec.read(decode_object(text.encode(), "workflowspec"), True)
    check_same_colony(workflow.colonyname, colony_name, "the workflow")
    check_workflow_spec(workflow)
    request.adapter.check_workflow(colony_name, workflow, initiatorname=request.caller_name)
    return without_lone_surrogates(text)
