"""Messages about users."""

from typing import Any

from velocity.py.colonyos.server.access import (
    COLONY,
    MessageTable,
    Request,
    Role,
    carried,
    existing,
)
from velocity.py.colonyos.server.messages.identities import new_member_id
from velocity.py.colonyos.server.protocol.errors import access_denied
from velocity.py.colonyos.types.identity import User

messages = MessageTable()


@messages.add("addusermsg", Role.COLONY_OWNER, carried("user", User))
def add_user(request: Request, user: User) -> User:
    request.adapter.add_user(user, unique_id=True)
    return user


@messages.add("getusersmsg", Role.ANY_MEMBER, COLONY)
def get_users(request: Request, colony: str) -> list[User]:
    return request.adapter.get_users_by_colony_name(colony)


@messages.add("getusermsg", Role.ANY_MEMBER, COLONY)
def get_user(request: Request, colony: str) -> User:
    name = request.text("name")
    return existing(request.adapter.get_user_by_name(colony, name), "user", name)


@messages.add("getuserbyidmsg", Role.ANY_MEMBER, COLONY)
def get_user_by_id(request: Request, colony: str) -> User:
    id = request.text("userid")
    return existing(request.adapter.get_user_by_id(colony, id), "user", id)


@messages.add("removeusermsg", Role.COLONY_OWNER, COLONY)
def remove_user(request: Request, colony: str) -> None:
    request.adapter.remove_user_by_name(colony, get_user(request, colony).name)


@messages.add("changeuseridmsg", Role.ANY_MEMBER, COLONY)
def change_user_id(request: Request, colony: str) -> dict[str, Any]:
    if request.adapter.get_user_by_id(colony, request.caller) is None:
        raise access_denied(f"not a user in colony {colony!r}")
    id = new_member_id(request, colony, "userid")
    request.adapter.change_user_id(colony, request.caller, id, unique_id=True)
    return request.values
