"""Messages about the logs of processes and executors."""

import time

from velocity._core.document import Document
from velocity.py.colonyos.server.access import COLONY, MessageTable, Request, Role, Target, existing
from velocity.py.colonyos.server.messages.identities import calling_executor
from velocity.py.colonyos.server.messages.targets import PROCESS_DOCUMENT, colony_of_process
from velocity.py.colonyos.server.protocol.errors import bad_request
from velocity.py.colonyos.types.content import Log

messages = MessageTable()

LINES_MAX, MATCHES_MAX, DAYS_MAX = 500, 100, 30


def _colony_of_source(request: Request) -> str:
    """Return the colony of the executor, or else of the process, whose log is requested."""
    if request.text("executorname"):
        return request.text("colonyname")
    return colony_of_process(PROCESS_DOCUMENT.load(request))


@messages.add("addlogmsg", Role.EXECUTOR, PROCESS_DOCUMENT)
def add_log(request: Request, process: Document) -> None:
    request.adapter.add_log(
        process.id,
        colony_of_process(process),
        request.caller_name,
        time.time_ns(),
        request.text("message"),
        executor_id=request.caller,
    )


@messages.add("addexecutorlogmsg", Role.MEMBER, COLONY)
def add_executor_log(request: Request, colony: str) -> None:
    name = calling_executor(request, colony, request.text("executorname")).executorname
    request.adapter.add_log("", colony, name, time.time_ns(), request.text("message"))


@messages.add("getlogsmsg", Role.MEMBER, Target(_colony_of_source, str))
def get_logs(request: Request, colony: str) -> list[Log]:
    adapter, count = request.adapter, _at_most(request, "count", LINES_MAX)
    latest, since = request.flag("latest"), request.integer("since")
    if name := request.text("executorname"):
        existing(adapter.get_executor_by_name(colony, name), "executor", name)
        if latest:
            return adapter.get_logs_by_executor_latest(name, count, colony_name=colony)
        return adapter.get_logs_by_executor_since(name, count, since, colony_name=colony)
    if latest:
        return adapter.get_logs_by_process_id_latest(request.text("processid"), count)
    return adapter.get_logs_by_process_id_since(request.text("processid"), count, since)


@messages.add("searchlogsmsg", Role.MEMBER, COLONY)
def search_logs(request: Request, colony: str) -> list[Log]:
    days, count = _at_most(request, "days", DAYS_MAX), _at_most(request, "count", MATCHES_MAX)
    return request.adapter.search_logs(colony, request.text("text"), days, count)


def _at_most(request: Request, field: str, most: int) -> int:
    value = request.integer(field)
    if value > most:
        raise bad_request(f"{field} must be at most {most}, got {value}")
    return value
