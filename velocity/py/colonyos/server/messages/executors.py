"""Messages about executors."""

from typing import Any

from velocity.py.colonyos.server.access import (
    COLONY,
    MessageTable,
    Request,
    Role,
    carried,
    existing,
)
from velocity.py.colonyos.server.messages.identities import calling_executor, new_member_id
from velocity.py.colonyos.types.identity import Allocations, Capabilities, Executor

messages = MessageTable()


@messages.add("addexecutormsg", Role.COLONY_OWNER, carried("executor", Executor))
def add_executor(request: Request, executor: Executor) -> Executor:
    replace = request.context.settings.allow_reregistration
    request.adapter.add_executor(executor, replace=replace, unique_id=True)
    return _named(request, executor.colonyname, executor.executorname)


@messages.add("getexecutorsmsg", Role.ANY_MEMBER, COLONY)
def get_executors(request: Request, colony: str) -> list[Executor]:
    return request.adapter.get_executors_by_colony_name(colony)


@messages.add("getexecutormsg", Role.MEMBER, COLONY)
def get_executor(request: Request, colony: str) -> Executor:
    return _named(request, colony, request.text("executorname"))


@messages.add("getexecutorbyidmsg", Role.MEMBER, COLONY)
def get_executor_by_id(request: Request, colony: str) -> Executor:
    id = request.text("executorid")
    return existing(request.adapter.get_executor_by_id(id, colony_name=colony), "executor", id)


@messages.add("approveexecutormsg", Role.COLONY_OWNER, COLONY)
def approve_executor(request: Request, colony: str) -> None:
    request.adapter.approve_executor_by_name(colony, request.text("executorname"))


@messages.add("rejectexecutormsg", Role.COLONY_OWNER, COLONY)
def reject_executor(request: Request, colony: str) -> None:
    request.adapter.reject_executor_by_name(colony, request.text("executorname"))


@messages.add("removeexecutormsg", Role.COLONY_OWNER, COLONY)
def remove_executor(request: Request, colony: str) -> None:
    request.adapter.remove_executor_by_name(colony, request.text("executorname"))


@messages.add("reportallocationmsg", Role.ANY_MEMBER, COLONY)
def report_allocations(request: Request, colony: str) -> None:
    name = calling_executor(request, colony, request.text("executorname")).executorname
    allocations = Allocations.read(request.mapping("allocations"), True)
    request.adapter.set_allocations(colony, name, allocations)


@messages.add("updateexecutormsg", Role.ANY_MEMBER, COLONY)
def update_executor(request: Request, colony: str) -> None:
    name = calling_executor(request, colony, request.text("executorname")).executorname
    capabilities = Capabilities.read(request.mapping("capabilities"), True)
    request.adapter.update_executor_capabilities(colony, name, capabilities)


@messages.add("changeexecutoridmsg", Role.ANY_EXECUTOR, COLONY)
def change_executor_id(request: Request, colony: str) -> dict[str, Any]:
    id = new_member_id(request, colony, "executorid")
    request.adapter.change_executor_id(colony, request.caller, id, unique_id=True)
    return request.values


def _named(request: Request, colony: str, name: str) -> Executor:
    return existing(request.adapter.get_executor_by_name(colony, name), "executor", name)
