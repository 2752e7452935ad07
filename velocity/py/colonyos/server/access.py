"""Roles, and the tables that bind each message type to a role and a handler.

A handler runs only after the caller's role has been checked, in the colony of the message's target.
"""

from collections.abc import Callable
from dataclasses import dataclass
from enum import Enum
from functools import cached_property
from inspect import isasyncgenfunction
from operator import attrgetter
from typing import Any

from velocity._core.errors import NotFoundError
from velocity.py.colonyos.identity.members import Member
from velocity.py.colonyos.serialization.json_object import JSONObject
from velocity.py.colonyos.server.context import Context
from velocity.py.colonyos.server.protocol.errors import access_denied
from velocity.py.colonyos.server.protocol.fields import Fields


class Role(Enum):
    """The values describe the caller in error messages."""

    ANYONE = "anyone"  # the message is unsigned
    SERVER_OWNER = "server owner"
    COLONY_OWNER = "colony owner"  # who is not a member
    MEMBER = "a user or an approved executor"
    ANY_MEMBER = "a user or a registered executor"
    MEMBER_OR_OWNER = "a user, an approved executor or the owner"
    EXECUTOR = "an approved executor"
    ANY_EXECUTOR = "a registered executor"

    def admits(self, member: Member) -> bool:
        if self in (Role.MEMBER, Role.MEMBER_OR_OWNER):
            return member.is_approved
        if self is Role.EXECUTOR:
            return member.is_executor and member.is_approved
        return self is Role.ANY_MEMBER or (self is Role.ANY_EXECUTOR and member.is_executor)


class Request(Fields):
    """A message, and the id that signed it."""

    def __init__(
        self, message: Fields, caller: str, context: Context, is_connected: Callable[[], bool]
    ) -> None:
        super().__init__(message.values)
        self.caller, self.context, self.is_connected = caller, context, is_connected
        self.adapter = context.adapter
        self.caller_name = ""  # set by authorize() if the caller is a member

    def authorize(self, role: Role, colony_name: str) -> None:
        """Raise RequestError unless the caller has the role in the colony."""
        if role is not Role.ANYONE:
            self._check_role(role, colony_name)
            self.context.roles.note_admission(colony_name, self.caller)

    def _check_role(self, role: Role, colony_name: str) -> None:
        if role is Role.SERVER_OWNER:
            if self.caller != self.adapter.get_server_id():
                raise access_denied(f"not {role.value}")
            return
        member = self.context.roles.member(colony_name, self.caller)
        if member is not None and role.admits(member):
            self.caller_name = member.name
            return
        if role in (Role.COLONY_OWNER, Role.MEMBER_OR_OWNER):
            colony = self.adapter.get_colony_by_name(colony_name)
            if colony is not None and colony.colonyid == self.caller:
                return
        raise access_denied(f"not {role.value} in colony {colony_name!r:.80}")


@dataclass(frozen=True)
class Target[T]:
    """The object that a message is about: how to get it, and the name of its colony."""

    load: Callable[[Request], T]
    colony_of: Callable[[T], str]


SERVER: Target[None] = Target(lambda _: None, lambda _: "")
COLONY: Target[str] = Target(lambda request: request.text("colonyname"), str)


def carried[J: JSONObject](field: str, kind: type[J]) -> Target[J]:
    """Return the target for an object in the message that has its own `colonyname`."""
    return Target(lambda request: request.object(field, kind), attrgetter("colonyname"))


type Handler[T] = Callable[[Request, T], Any]


@dataclass(frozen=True)
class MessageType[T]:
    """A handler is one of two kinds.

    A plain function returns the reply, or a type of results.py. See messages/costs.py.
    An asynchronous generator runs on the event loop and yields the frames of a subscription.
    """

    role: Role
    target: Target[T]
    handler: Handler[T]
    reply_type: str

    @cached_property
    def is_subscription(self) -> bool:
        return isasyncgenfunction(self.handler)

    def handle(self, request: Request) -> Any:
        target = self.target.load(request)
        request.authorize(self.role, self.target.colony_of(target))
        return self.handler(request, target)


class MessageTable(dict[str, MessageType[Any]]):
    """Message types by name."""

    def add[T](
        self, name: str, role: Role, target: Target[T], reply_type: str | None = None
    ) -> Callable[[Handler[T]], Handler[T]]:
        """Return a decorator that registers a handler. By default, a reply has the same type."""

        def register(handler: Handler[T]) -> Handler[T]:
            self[name] = MessageType(role, target, handler, reply_type or name)
            return handler

        return register


def existing[T](found: T | None, kind: str, key: str) -> T:
    """Return the result of a lookup. Raises NotFoundError if it is None."""
    if found is None:
        raise NotFoundError(f"{kind} {key!r:.80} does not exist")
    return found
