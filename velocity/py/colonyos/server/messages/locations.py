"""Messages about locations."""

from velocity.py.colonyos.server.access import (
    COLONY,
    MessageTable,
    Request,
    Role,
    carried,
    existing,
)
from velocity.py.colonyos.types.identity import Location

messages = MessageTable()


@messages.add("addlocationmsg", Role.COLONY_OWNER, carried("location", Location))
def add_location(request: Request, location: Location) -> Location:
    request.adapter.add_location(location)
    return location


@messages.add("getlocationsmsg", Role.ANY_MEMBER, COLONY)
def get_locations(request: Request, colony: str) -> list[Location]:
    return request.adapter.get_locations_by_colony_name(colony)


@messages.add("getlocationmsg", Role.ANY_MEMBER, COLONY)
def get_location(request: Request, colony: str) -> Location:
    name = request.text("name")
    return existing(request.adapter.get_location_by_name(colony, name), "location", name)


@messages.add("removelocationmsg", Role.COLONY_OWNER, COLONY)
def remove_location(request: Request, colony: str) -> None:
    request.adapter.remove_location_by_name(colony, get_location(request, colony).name)
