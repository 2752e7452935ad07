"""Messages about the server itself."""

from typing import Any

from velocity._core.errors import ConfigError
from velocity.py.colonyos.server.access import SERVER, MessageTable, Request, Role
from velocity.py.colonyos.server.messages.identities import checked_id
from velocity.py.colonyos.types.statistics import Statistics
from velocity.py.wire.addresses import address_of

messages = MessageTable()


@messages.add("versionmsg", Role.ANYONE, SERVER)
def version(request: Request, _: None) -> dict[str, Any]:
    return {**_build(request), "msgtype": "versionmsg"}


@messages.add("getserverinfomsg", Role.ANYONE, SERVER)
def get_server_info(request: Request, _: None) -> dict[str, Any]:
    settings = request.context.settings
    backend = {"type": "http", "host": settings.host, "port": settings.port, "tls": settings.tls}
    return {**_build(request), "backends": [{**backend, "insecure": not settings.tls}]}


@messages.add("getstatisticsmsg", Role.SERVER_OWNER, SERVER)
def get_statistics(request: Request, _: None) -> Statistics:
    adapter = request.adapter
    return Statistics(
        colonies=adapter.count_colonies(),
        executors=adapter.count_executors(),
        waitingprocesses=adapter.count_waiting_processes(),
        runningprocesses=adapter.count_running_processes(),
        successfulprocesses=adapter.count_successful_processes(),
        failedprocesses=adapter.count_failed_processes(),
        cancelledprocesses=adapter.count_cancelled_processes(),
        waitingworkflows=adapter.count_waiting_process_graphs(),
        runningworkflows=adapter.count_running_process_graphs(),
        successfulworkflows=adapter.count_successful_process_graphs(),
        failedworkflows=adapter.count_failed_process_graphs(),
        cancelledworkflows=adapter.count_cancelled_process_graphs(),
    )


@messages.add("getclustermsg", Role.SERVER_OWNER, SERVER)
def get_cluster(request: Request, _: None) -> dict[str, Any]:
    try:
        members = request.adapter.db.cluster.members()
    except ConfigError:
        settings = request.context.settings
        alone = _node("velocitydb", settings.host, api_port=settings.port)
        return {"nodes": [alone], "leader": alone}
    nodes, leader = [], _node("", "")
    for member in members:
        if member.state != "left":
            address = address_of(member.address)
            nodes.append(_node(member.node_id, address.host, peer_port=address.port))
            if member.role == "leader":
                leader = nodes[-1]
    return {"nodes": nodes, "leader": leader}


@messages.add("changeserveridmsg", Role.SERVER_OWNER, SERVER)
def change_server_id(request: Request, _: None) -> dict[str, Any]:
    request.adapter.set_server_id(request.caller, checked_id(request.text("serverid"), "serverid"))
    return request.values


def _build(request: Request) -> dict[str, str]:
    return {"buildversion": f"velocitydb-{request.context.settings.version}", "buildtime": ""}


def _node(name: str, host: str, peer_port: int = 0, api_port: int = 0) -> dict[str, Any]:
    ports = {"port": 0, "relayport": 0, "peerport": peer_port, "apiport": api_port}
    return {"name": name, "host": host, **ports}
