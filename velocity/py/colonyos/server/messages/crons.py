"""Messages about crons."""

from dataclasses import replace
from datetime import datetime
from http import HTTPStatus

from velocity._core.loggers import child_logger
from velocity.py.colonyos.constants import NOTSET, ZERO_TIME
from velocity.py.colonyos.server.access import (
    COLONY,
    MessageTable,
    Request,
    Role,
    Target,
    carried,
    existing,
)
from velocity.py.colonyos.server.automation import resolve_initiator
from velocity.py.colonyos.server.messages.specs import workflow_to_store
from velocity.py.colonyos.server.protocol.errors import RequestError, bad_request
from velocity.py.colonyos.types.automation import Cron

_log = child_logger("colonyos")

messages = MessageTable()


def _load(request: Request) -> Cron:
    id = request.text("cronid")
    return existing(request.adapter.get_cron_by_id(id), "cron", id)


_GIVEN = carried("cron", Cron)
_STORED = Target(_load, _GIVEN.colony_of)


@messages.add("addcronmsg", Role.MEMBER, _GIVEN)
def add_cron(request: Request, given: Cron) -> Cron:
    workflow = workflow_to_store(request, given.colonyname, given.workflowspec)
    _check_schedule(given, _now(request))
    cron = replace(
        given,
        cronid="",
        workflowspec=workflow,
        initiatorid=request.caller,
        initiatorname=request.caller_name,
        nextrun=ZERO_TIME,
        lastrun=ZERO_TIME,
        prevprocessgraphid="",  # the output of that graph, in any colony, would become the input
        checkerperiod=0,
    )
    request.adapter.add_cron(cron)
    return cron


def _check_schedule(cron: Cron, now: datetime) -> None:
    if cron.interval <= 0 and cron.interval != NOTSET:
        raise bad_request(
            f"interval must be positive, or -1 to use cronexpression, got {cron.interval}"
        )
    if cron.interval == NOTSET and cron.random:
        raise bad_request("random requires a positive interval")
    replace(cron, random=False).next_run(now)  # raises if the schedule is invalid


def _now(request: Request) -> datetime:
    return datetime.now(request.context.settings.zone)


@messages.add("getcronmsg", Role.MEMBER, _STORED)
def get_cron(request: Request, cron: Cron) -> Cron:
    return replace(cron, checkerperiod=round(request.context.settings.cron_period * 1000))


@messages.add("getcronsmsg", Role.MEMBER, COLONY)
def get_crons(request: Request, colony: str) -> list[Cron]:
    return request.adapter.find_crons_by_colony_name(colony, request.integer("count"))


@messages.add("runcronmsg", Role.MEMBER, _STORED)
def run_cron(request: Request, cron: Cron) -> Cron:
    """Clients of ColonyOS expect success if the cron waits for its previous run."""
    stored = existing(request.adapter._data.crons.get(cron.cronid), "cron", cron.cronid)
    if reason := resolve_initiator(request.adapter, "cron", stored):
        raise RequestError(HTTPStatus.CONFLICT, f"cron {cron.name!r:.80} cannot run: {reason}")
    if request.adapter.run_cron(cron.cronid, _now(request)) is None:
        text = "did not start cron %.80r of colony %.80r, which waits for workflow %s"
        _log.info(text, cron.name, cron.colonyname, cron.prevprocessgraphid)
    return request.adapter.get_cron_by_id(cron.cronid) or cron


@messages.add("removecronmsg", Role.MEMBER, _STORED)
def remove_cron(request: Request, cron: Cron) -> None:
    request.adapter.remove_cron_by_id(cron.cronid)
