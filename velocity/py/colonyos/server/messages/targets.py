"""The targets that messages of several subjects share, and the checks on them."""

from __future__ import annotations

from operator import itemgetter

from velocity._core.document import Document
from velocity.py.colonyos.constants import RUNNING
from velocity.py.colonyos.server.access import Request, Target, existing
from velocity.py.colonyos.server.protocol.errors import access_denied
from velocity.py.colonyos.storage.store import document_by_id
from velocity.py.colonyos.types.process import Process


def load_process(request: Request, id: str) -> Process:
    return existing(request.adapter.get_process_by_id(id), "process", id)


def colony_of_process(process: Process) -> str:
    return process.spec.conditions.colonyname


PROCESS = Target(
    lambda request: load_process(request, request.text("processid")), colony_of_process
)


def _load_document(request: Request) -> Document:
    id = request.text("processid")
    return existing(document_by_id(request.adapter._data.processes, id), "process", id)


PROCESS_DOCUMENT = Target(_load_document, itemgetter("colonyname"))


def require_holder(request: Request, process: Process) -> None:
    """Raise RequestError unless the process is assigned to the caller. It may have finished."""
    if process.assignedexecutorid != request.caller:
        raise access_denied(f"process {process.processid!r} is not assigned to the caller")


def require_running(request: Request, process: Process) -> None:
    """Raise RequestError unless the caller is running the process.

    A write that depends on this must also pass `executor_id`, which the adapter checks atomically.
    """
    require_holder(request, process)
    if process.state != RUNNING:
        raise access_denied(f"process {process.processid!r} is not running")
