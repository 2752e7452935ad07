"""Checks that the messages about servers, colonies, users and executors share."""

from velocity.py.colonyos.constants import UNREGISTERED
from velocity.py.colonyos.identity.members import find_member
from velocity.py.colonyos.server.access import Request
from velocity.py.colonyos.server.protocol.errors import access_denied, bad_request
from velocity.py.colonyos.types.identity import Executor

ID_LENGTH = 64


def checked_id(id: str, field: str) -> str:
    if len(id) != ID_LENGTH:
        raise bad_request(f"{field} must have {ID_LENGTH} characters, got {len(id)}")
    return id


def new_member_id(request: Request, colony: str, field: str) -> str:
    """Return the id that the caller changes to. No other member of the colony may have it."""
    id = checked_id(request.text(field), field)
    if id != request.caller and find_member(request.adapter, colony, id) is not None:
        raise bad_request(f"a member with id {id!r} already exists in colony {colony!r}")
    return id


def calling_executor(request: Request, colony: str, name: str) -> Executor:
    """Return the executor with this name, which must be the caller."""
    executor = request.adapter.get_executor_by_name(colony, name)
    if executor is None or executor.executorid != request.caller or executor.state == UNREGISTERED:
        raise access_denied(f"not executor {name!r:.80}")
    return executor
