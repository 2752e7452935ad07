"""Messages about the functions that executors register."""

from velocity.py.colonyos.server.access import (
    COLONY,
    MessageTable,
    Request,
    Role,
    Target,
    carried,
    existing,
)
from velocity.py.colonyos.server.messages.identities import calling_executor
from velocity.py.colonyos.types.identity import Function

messages = MessageTable()


def _load(request: Request) -> Function:
    id = request.text("functionid")
    return existing(request.adapter.get_function_by_id(id), "function", id)


@messages.add("addfunctionmsg", Role.MEMBER, carried("fun", Function))
def add_function(request: Request, function: Function) -> Function:
    executor = calling_executor(request, function.colonyname, function.executorname)
    function.locationname = executor.locationname
    request.adapter.add_function(function)
    return function


@messages.add("getfunctionsmsg", Role.MEMBER, COLONY)
def get_functions(request: Request, colony: str) -> list[Function]:
    if name := request.text("executorname"):
        return request.adapter.get_functions_by_executor_name(colony, name)
    return request.adapter.get_functions_by_colony_name(colony)


@messages.add("removefunctionmsg", Role.MEMBER, Target(_load, lambda found: found.colonyname))
def remove_function(request: Request, function: Function) -> None:
    calling_executor(request, function.colonyname, function.executorname)
    request.adapter.remove_function_by_id(function.functionid)
