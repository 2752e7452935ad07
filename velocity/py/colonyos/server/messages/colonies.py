"""Messages about colonies."""

from typing import Any

from velocity.py.colonyos.constants import APPROVED, UNREGISTERED
from velocity.py.colonyos.server.access import COLONY, SERVER, MessageTable, Request, Role, existing
from velocity.py.colonyos.server.messages.identities import checked_id
from velocity.py.colonyos.server.protocol.errors import bad_request
from velocity.py.colonyos.types.identity import Colony
from velocity.py.colonyos.types.statistics import Statistics

messages = MessageTable()


@messages.add("addcolonymsg", Role.SERVER_OWNER, SERVER)
def add_colony(request: Request, _: None) -> Colony:
    colony = request.object("colony", Colony)
    checked_id(colony.colonyid, "colonyid")
    if not colony.name:
        raise bad_request("the name of a colony must not be empty")
    request.adapter.add_colony(colony)
    return colony


@messages.add("removecolonymsg", Role.SERVER_OWNER, COLONY)
def remove_colony(request: Request, name: str) -> None:
    request.adapter.remove_colony_by_name(name, blueprints=True)


@messages.add("getcoloniesmsg", Role.SERVER_OWNER, SERVER)
def get_colonies(request: Request, _: None) -> list[Colony]:
    return request.adapter.get_colonies()


@messages.add("getcolonymsg", Role.MEMBER, COLONY)
def get_colony(request: Request, name: str) -> Colony:
    return existing(request.adapter.get_colony_by_name(name), "colony", name)


@messages.add("getcolonystatsmsg", Role.MEMBER, COLONY)
def get_colony_statistics(request: Request, name: str) -> Statistics:
    adapter = request.adapter
    return Statistics(
        colonies=1,
        executors=adapter.count_executors_by_colony_name(name),
        activeexecutors=adapter.count_executors_by_colony_name_and_state(name, APPROVED),
        unregisteredexecutors=adapter.count_executors_by_colony_name_and_state(name, UNREGISTERED),
        waitingprocesses=adapter.count_waiting_processes_by_colony_name(name),
        runningprocesses=adapter.count_running_processes_by_colony_name(name),
        successfulprocesses=adapter.count_successful_processes_by_colony_name(name),
        failedprocesses=adapter.count_failed_processes_by_colony_name(name),
        cancelledprocesses=adapter.count_cancelled_processes_by_colony_name(name),
        waitingworkflows=adapter.count_waiting_process_graphs_by_colony_name(name),
        runningworkflows=adapter.count_running_process_graphs_by_colony_name(name),
        successfulworkflows=adapter.count_successful_process_graphs_by_colony_name(name),
        failedworkflows=adapter.count_failed_process_graphs_by_colony_name(name),
        cancelledworkflows=adapter.count_cancelled_process_graphs_by_colony_name(name),
    )


@messages.add("changecolonyidmsg", Role.COLONY_OWNER, COLONY)
def change_colony_id(request: Request, name: str) -> dict[str, Any]:
    id = checked_id(request.text("colonyid"), "colonyid")
    request.adapter.change_colony_id(name, request.caller, id)
    return request.values
