"""The message with which an executor asks for a process."""

from velocity.py.colonyos.processes.candidates import RESOURCE_MAX
from velocity.py.colonyos.resources import millicores, size_bytes
from velocity.py.colonyos.server.access import COLONY, MessageTable, Request, Role
from velocity.py.colonyos.server.protocol.envelope import Reply
from velocity.py.colonyos.server.protocol.errors import bad_request
from velocity.py.colonyos.server.results import Later, Revocable
from velocity.py.colonyos.server.waiting.assigner import Poll

messages = MessageTable()


@messages.add("assignprocessmsg", Role.EXECUTOR, COLONY)
def assign_process(request: Request, colony: str) -> Revocable | Later | Reply:
    seconds = request.integer("timeout")
    if seconds == 0:
        raise bad_request("timeout cannot be zero. Use a negative timeout to return at once")
    cpu, memory = request.text("availablecpu"), request.text("availablemem")
    poll = Poll(
        colony,
        request.caller,
        millicores(cpu, "availablecpu") if cpu else RESOURCE_MAX,
        size_bytes(memory, "availablemem") if memory else RESOURCE_MAX,
        seconds,
        request.is_connected,
    )
    return request.context.assigner.assign(poll)
