"""The targets that messages of several subjects share, and the checks on them."""

from velocity._core.document import Document
from velocity.py.colonyos.constants import RUNNING
from velocity.py.colonyos.server.access import Request, Target, existing
from velocity.py.colonyos.server.protocol.errors import access_denied
from velocity.py.colonyos.storage.store import document_by_id


def load_process(request: Request, id: str) -> Document:
    """Return the document, because a Process costs a query for its attributes."""
    return existing(document_by_id(request.adapter._data.processes, id), "process", id)


def colony_of_process(process: Document) -> str:
    name: str = process["colonyname"]
    return name


PROCESS_DOCUMENT = Target(
    lambda request: load_process(request, request.text("processid")), colony_of_process
)


def require_holder(request: Request, process: Document) -> None:
    """Raise RequestError unless the process is assigned to the caller. It may have finished."""
    if process["assignedexecutorid"] != request.caller:
        raise access_denied(f"process {process.id!r} is not assigned to the caller")


def require_running(request: Request, process: Document) -> None:
    """Raise RequestError unless the caller is running the process.

    A write that depends on this must also pass `executor_id`, which the adapter checks atomically.
    """
    require_holder(request, process)
    if process["state"] != RUNNING:
        raise access_denied(f"process {process.id!r} is not running")
