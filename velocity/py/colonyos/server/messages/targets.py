"""The targets that messages of several subjects share."""

from __future__ import annotations

from velocity.py.colonyos.server.access import Request, Target, existing
from velocity.py.colonyos.types.process import Process


def load_process(request: Request, id: str) -> Process:
    return existing(request.adapter.get_process_by_id(id), "process", id)


def colony_of_process(process: Process) -> str:
    return process.spec.conditions.colonyname


PROCESS = Target(
    lambda request: load_process(request, request.text("processid")), colony_of_process
)
