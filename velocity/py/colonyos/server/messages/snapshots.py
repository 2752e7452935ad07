"""Messages about snapshots of files."""

from velocity.py.colonyos.server.access import COLONY, MessageTable, Request, Role
from velocity.py.colonyos.server.protocol.errors import bad_request
from velocity.py.colonyos.types.content import Snapshot

messages = MessageTable()


@messages.add("createsnapshotmsg", Role.MEMBER, COLONY)
def create_snapshot(request: Request, colony: str) -> Snapshot:
    return request.adapter.create_snapshot(colony, request.text("label"), request.text("name"))


@messages.add("getsnapshotmsg", Role.MEMBER, COLONY)
def get_snapshot(request: Request, colony: str) -> Snapshot:
    if id := request.text("snapshotid"):
        return request.adapter.get_snapshot_by_id(colony, id)
    return request.adapter.get_snapshot_by_name(colony, _name(request))


@messages.add("getsnapshotsmsg", Role.MEMBER, COLONY)
def get_snapshots(request: Request, colony: str) -> list[Snapshot]:
    return request.adapter.get_snapshots_by_colony_name(colony)


@messages.add("removesnapshotmsg", Role.MEMBER, COLONY)
def remove_snapshot(request: Request, colony: str) -> None:
    if id := request.text("snapshotid"):
        request.adapter.remove_snapshot_by_id(colony, id)
    else:
        request.adapter.remove_snapshot_by_name(colony, _name(request))


@messages.add("removeallsnapshotmsg", Role.MEMBER, COLONY)
def remove_all_snapshots(request: Request, colony: str) -> None:
    request.adapter.remove_snapshots_by_colony_name(colony)


def _name(request: Request) -> str:
    if name := request.text("name"):
        return name
    raise bad_request("the message must have a snapshotid or a name")
