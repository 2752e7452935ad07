"""Messages about channels, through which a process's initiator and its executor talk."""

from base64 import b64decode, b64encode
from collections.abc import AsyncIterator, Iterator
from http import HTTPStatus
from typing import Any

from velocity._core.document import Document
from velocity.py.colonyos.serialization.json_time import write_time
from velocity.py.colonyos.server.access import MessageTable, Request, Role
from velocity.py.colonyos.server.messages.targets import PROCESS_DOCUMENT
from velocity.py.colonyos.server.protocol.errors import RequestError, access_denied, bad_request
from velocity.py.colonyos.server.waiting.channel_logs import Entry
from velocity.py.colonyos.server.waiting.channels import Reader
from velocity.py.colonyos.storage.store import now

messages = MessageTable()

PAYLOAD_MAX = 10 << 20  # bytes
READ_MAX = 32 << 20  # bytes of entries in one reply
FRAME_SIZE = 4 << 20  # bytes of entries at which a backlog continues in another frame
ENTRY_OVERHEAD = 700  # bytes of memory
DEFAULT_TIMEOUT = 30  # seconds

Entries = list[dict[str, Any]]


@messages.add("channelappendmsg", Role.MEMBER, PROCESS_DOCUMENT)
def append(request: Request, process: Document) -> None:
    _require_party(request, process)
    sequence, answered = request.integer("sequence"), request.integer("inreplyto")
    payload, type = _payload(request), request.text("payloadtype") or "data"
    json = {
        "sequence": sequence,
        **({"inreplyto": answered} if answered else {}),
        "timestamp": write_time(now(), "timestamp", request.context.settings.zone),
        "senderid": request.caller,
        "payload": payload,
        "type": type,
    }
    size = len(payload) + 4 * len(type) + ENTRY_OVERHEAD
    entry = Entry(request.caller, sequence, size, json)
    request.context.channels.append(process, request.text("name"), entry)


@messages.add("channelreadmsg", Role.MEMBER, PROCESS_DOCUMENT)
def read(request: Request, process: Document) -> Entries:
    entries = _open(request, process, request.integer("limit")).backlog
    if len(entries) > 1 and sum(each.size for each in entries) > READ_MAX:
        raise bad_request(f"the entries exceed {READ_MAX} bytes. Read them in parts with `limit`")
    return [each.json for each in entries]


@messages.add("subscribechannelmsg", Role.MEMBER, PROCESS_DOCUMENT)
async def subscribe(request: Request, process: Document) -> AsyncIterator[Entries]:
    """The last frame is empty if the timeout has expired or the process has ended."""
    context, seconds = request.context, request.integer("timeout") or DEFAULT_TIMEOUT
    colony = process["colonyname"]
    with context.subscribers.open(seconds, colony, request.caller) as wait:
        reader = await context.workers.run(_open, request, process, 0, colony=colony)
        with reader.subscribed(wait):
            for frame in _frames(reader.backlog):
                yield frame
            while not wait.has_ended:
                closed_by = reader.owner.closed_by  # first, so that no entry follows it
                if entries := reader.take_new():
                    await context.workers.run(_authorize_again, request, colony=colony)
                    for entry in entries:
                        yield [entry.json]
                elif closed_by is None:
                    await wait.until_woken()
                elif closed_by.status == HTTPStatus.NOT_FOUND:
                    break
                else:
                    raise RequestError(closed_by.status, str(closed_by))
    context.subscribers.check_running()
    yield []


def _open(request: Request, process: Document, limit: int) -> Reader:
    _require_party(request, process)
    name, start = request.text("name"), request.integer("afterseq")
    return request.context.channels.read(process, name, request.caller, start, limit)


def _require_party(request: Request, process: Document) -> None:
    if request.caller not in (process["initiatorid"], process["assignedexecutorid"]):
        raise access_denied(f"not the initiator or the executor of process {process.id!r}")


def _authorize_again(request: Request) -> None:
    """The caller may have left the colony or lost the process since it subscribed."""
    process = PROCESS_DOCUMENT.load(request)
    request.authorize(Role.MEMBER, process["colonyname"])
    _require_party(request, process)


def _payload(request: Request) -> str:
    """Return the payload in base64. Go sends base64, and other clients an array of bytes."""
    given = request.values.get("payload")
    try:
        if isinstance(given, list):
            payload = bytes(given)
        else:
            payload = b64decode(request.text("payload"), validate=True)
    except TypeError, ValueError:
        raise bad_request("payload must be base64 or an array of integers from 0 to 255") from None
    if len(payload) > PAYLOAD_MAX:
        raise RequestError(
            HTTPStatus.REQUEST_ENTITY_TOO_LARGE,
            f"payload must be at most {PAYLOAD_MAX} bytes, got {len(payload)}",
        )
    return b64encode(payload).decode()


def _frames(entries: list[Entry]) -> Iterator[Entries]:
    frame: Entries = []
    size = 0
    for entry in entries:
        if size >= FRAME_SIZE:
            yield frame
            frame, size = [], 0
        frame.append(entry.json)
        size += entry.size
    if frame:
        yield frame
