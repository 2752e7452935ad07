"""Messages about file metadata. Clients transfer the contents to and from S3 themselves."""

from velocity.py.colonyos.server.access import (
    COLONY,
    MessageTable,
    Request,
    Role,
    carried,
    existing,
)
from velocity.py.colonyos.server.protocol.errors import bad_request
from velocity.py.colonyos.types.content import File, FileData, Label

messages = MessageTable()


@messages.add("addfilemsg", Role.MEMBER, carried("file", File))
def add_file(request: Request, file: File) -> File:
    file.fileid = ""  # the adapter chooses one
    request.adapter.add_file(file)
    return _with_id(request, file.colonyname, file.fileid)


@messages.add("getfilemsg", Role.MEMBER, COLONY)
def get_file(request: Request, colony: str) -> list[File]:
    if id := request.text("fileid"):
        return [_with_id(request, colony, id)]
    adapter, (label, name) = request.adapter, _label_and_name(request)
    find = adapter.get_latest_file_by_name if request.flag("latest") else adapter.get_file_by_name
    return existing(find(colony, label, name) or None, "file", f"{label}/{name}")


@messages.add("getfilesmsg", Role.MEMBER, COLONY)
def get_files(request: Request, colony: str) -> list[FileData]:
    return request.adapter.get_file_data_by_label(colony, request.text("label"))


@messages.add("getfilelabelsmsg", Role.MEMBER, COLONY)
def get_file_labels(request: Request, colony: str) -> list[Label]:
    if name := request.text("name"):
        return request.adapter.get_file_labels_by_name(colony, name, request.flag("exact"))
    return request.adapter.get_file_labels(colony)


@messages.add("removefilemsg", Role.MEMBER, COLONY)
def remove_file(request: Request, colony: str) -> None:
    if id := request.text("fileid"):
        request.adapter.remove_file_by_id(colony, id)
    else:
        request.adapter.remove_file_by_name(colony, *_label_and_name(request))


def _with_id(request: Request, colony: str, id: str) -> File:
    return existing(request.adapter.get_file_by_id(colony, id), "file", id)


def _label_and_name(request: Request) -> tuple[str, str]:
    label, name = request.text("label"), request.text("name")
    if not label or not name:
        raise bad_request("the message must have a fileid, or a label and a name")
    return label, name
