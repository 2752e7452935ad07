"""Messages that submit, list, finish and remove processes, and that pause their assignment."""

from typing import Any

from velocity._core.document import Document
from velocity.py.colonyos.adapter import ColonyOSAdapter
from velocity.py.colonyos.constants import CANCELLED, FAILED, NOTSET, RUNNING, SUCCESS, WAITING
from velocity.py.colonyos.processes.documents import pool
from velocity.py.colonyos.processes.lazy import list_of
from velocity.py.colonyos.resources import millicores, millicores_text, size_bytes, size_text
from velocity.py.colonyos.server.access import COLONY, MessageTable, Request, Role, Target
from velocity.py.colonyos.server.messages.listings import count_of, for_state
from velocity.py.colonyos.server.messages.specs import check_function_spec
from velocity.py.colonyos.server.messages.targets import (
    PROCESS_DOCUMENT,
    require_holder,
    require_running,
)
from velocity.py.colonyos.server.protocol.errors import bad_request
from velocity.py.colonyos.server.results import LargeProcess, process_result
from velocity.py.colonyos.types.process import Process
from velocity.py.colonyos.types.spec import Conditions, FunctionSpec

messages = MessageTable()

HISTORY_MAX = 10_000  # processes in one reply
PAUSE_STATUS = "pausestatusreplymsg"

_SPEC = Target(
    lambda request: request.object("spec", FunctionSpec), lambda spec: spec.conditions.colonyname
)
_FINDERS = {
    WAITING: ColonyOSAdapter.find_waiting_processes,
    RUNNING: ColonyOSAdapter.find_running_processes,
    SUCCESS: ColonyOSAdapter.find_successful_processes,
    FAILED: ColonyOSAdapter.find_failed_processes,
    CANCELLED: ColonyOSAdapter.find_cancelled_processes,
}
_REMOVERS = {
    NOTSET: ColonyOSAdapter.remove_all_processes_by_colony_name,
    WAITING: ColonyOSAdapter.remove_all_waiting_processes_by_colony_name,
    SUCCESS: ColonyOSAdapter.remove_all_successful_processes_by_colony_name,
    FAILED: ColonyOSAdapter.remove_all_failed_processes_by_colony_name,
    CANCELLED: ColonyOSAdapter.remove_all_cancelled_processes_by_colony_name,
}


@messages.add("submitfuncspecmsg", Role.MEMBER, _SPEC)
def submit(request: Request, spec: FunctionSpec) -> Process:
    """The process is not read back for the reply, because an executor may already have it."""
    check_function_spec(spec)
    process = Process.create(spec)
    process.initiatorid, process.initiatorname = request.caller, request.caller_name
    request.adapter.add_process(process)
    _normalize(spec.conditions)
    return process


def _normalize(conditions: Conditions) -> None:
    """Give the conditions the form in which the database returns them."""
    conditions.executornames = pool(conditions.executornames) or []
    conditions.cpu = millicores_text(millicores(conditions.cpu))
    conditions.mem = size_text(size_bytes(conditions.mem))
    conditions.storage = size_text(size_bytes(conditions.storage))
    conditions.gpu.mem = size_text(size_bytes(conditions.gpu.mem))


@messages.add("getprocessmsg", Role.MEMBER, PROCESS_DOCUMENT)
def get_process(request: Request, process: Document) -> Process | LargeProcess:
    return process_result(request.adapter._data, process)


@messages.add("getprocessesmsg", Role.MEMBER, COLONY)
def get_processes(request: Request, colony: str) -> list[Process]:
    find, count = for_state(request, _FINDERS), count_of(request)
    type, label, initiator = map(request.text, ("executortype", "label", "initiator"))
    if initiator and request.adapter.get_user_by_name(colony, initiator) is None:
        raise bad_request(f"initiator must be the name of a user, got {initiator!r:.80}")
    return find(request.adapter, colony, type, label, initiator, count)


@messages.add("getprocesshistmsg", Role.MEMBER, COLONY)
def get_history(request: Request, colony: str) -> list[Process]:
    seconds, state = request.integer("seconds"), request.integer("state")
    adapter, count = request.adapter, HISTORY_MAX + 1
    if executor := request.text("executorid"):
        found = adapter.find_processes_by_executor_id(colony, executor, seconds, state, count=count)
    else:
        found = adapter.find_processes_by_colony_name(colony, seconds, state, count=count)
    if len(found) > HISTORY_MAX:
        raise bad_request(f"a history must have at most {HISTORY_MAX} processes. Use fewer seconds")
    return found


@messages.add("setoutputmsg", Role.MEMBER, PROCESS_DOCUMENT)
def set_output(request: Request, process: Document) -> None:
    require_running(request, process)
    if output := request.array("out"):
        request.adapter.set_output(process.id, output, executor_id=request.caller)


@messages.add("closesuccessfulmsg", Role.MEMBER, PROCESS_DOCUMENT)
def close_successful(request: Request, process: Document) -> None:
    """A client that did not receive the reply can repeat the message."""
    require_holder(request, process)
    output = request.array("out") or None
    if process["state"] == SUCCESS and output in (None, list_of(process["out"])):
        return
    request.adapter.close_successful(
        process.id, output, statistics=True, executor_id=request.caller
    )


@messages.add("closefailedmsg", Role.MEMBER, PROCESS_DOCUMENT)
def close_failed(request: Request, process: Document) -> None:
    require_holder(request, process)
    errors = request.array("errors")
    request.adapter.close_failed(process.id, errors, executor_id=request.caller)


@messages.add("cancelprocessmsg", Role.MEMBER, PROCESS_DOCUMENT)
def cancel_process(request: Request, process: Document) -> None:
    request.adapter.mark_cancelled(process.id, strict=True)


@messages.add("removeprocessmsg", Role.MEMBER, PROCESS_DOCUMENT)
def remove_process(request: Request, process: Document) -> None:
    request.adapter.remove_process_by_id(process.id, strict=True)


@messages.add("removeallprocessesmsg", Role.COLONY_OWNER, COLONY)
def remove_processes(request: Request, colony: str) -> None:
    for_state(request, _REMOVERS)(request.adapter, colony)


@messages.add("pauseassignmentsmsg", Role.COLONY_OWNER, COLONY)
def pause(request: Request, colony: str) -> None:
    request.adapter.pause_assignments(colony)


@messages.add("resumeassignmentsmsg", Role.COLONY_OWNER, COLONY)
def resume(request: Request, colony: str) -> None:
    request.adapter.resume_assignments(colony)


@messages.add("getpausestatusmsg", Role.ANY_MEMBER, COLONY, PAUSE_STATUS)
def get_pause_status(request: Request, colony: str) -> dict[str, Any]:
    is_paused = request.adapter.are_assignments_paused(colony)
    return {"msgtype": PAUSE_STATUS, "colonyname": colony, "ispaused": is_paused}
