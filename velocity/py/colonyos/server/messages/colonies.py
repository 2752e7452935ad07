"""Messages about colonies."""

from __future__ import annotations

from velocity.py.colonyos.server.access import COLONY, SERVER, MessageTable, Request, Role, existing
from velocity.py.colonyos.types.identity import Colony

messages = MessageTable()


@messages.add("addcolonymsg", Role.SERVER_OWNER, SERVER)
def add_colony(request: Request, _: None) -> Colony:
    colony = request.object("colony", Colony)
    request.adapter.add_colony(colony)
    return colony


@messages.add("getcolonymsg", Role.MEMBER, COLONY)
def get_colony(request: Request, name: str) -> Colony:
    return existing(request.adapter.get_colony_by_name(name), "colony", name)
