"""Comparing and rebuilding replicas on demand, for `db.cluster`.

The members exchange the necessary reports directly, so these calls work on any node, including a
diverged one.
"""

from collections.abc import Mapping
from typing import Any

from velocity._core.errors import ConfigError, UnavailableError
from velocity._core.waiting import steady_clock
from velocity.py.cluster.node.node import Node
from velocity.py.records.replica_check import ReplicaCheck

CHECK_TIMEOUT = 5.0  # seconds until a member without a checksum is reported as unreachable
ATTEMPT_TIMEOUT = 2.0  # seconds until a newer position is tried; a node may have skipped this one
RESYNC_WAIT = 1.0  # seconds until a call returns although the resync continues


def check(node: Node, timeout: float) -> list[ReplicaCheck]:
    """Compare all members at the newest position that is known to be committed."""
    deadline = steady_clock() + min(timeout, CHECK_TIMEOUT)
    names = sorted(node.members.all)
    while True:
        index, found = _collect(node, names, min(deadline, steady_clock() + ATTEMPT_TIMEOUT))
        if not _awaited(node, names, found) or steady_clock() >= deadline:
            break
    reports = node.reports()
    healthy = {name: found[name] for name in found if not reports.get(name, {}).get("state")}
    reference = node.checksums.majority_of(found)
    if reference is None and (len(set(healthy.values())) == 1 or node.leader in healthy):
        reference = healthy.get(str(node.leader), next(iter(healthy.values())))

    def result(name: str) -> ReplicaCheck:
        status, detail = _status(node, name, reports.get(name, {}), found.get(name), reference)
        return ReplicaCheck(name, status, index, found.get(name), detail)

    return [*map(result, names)]


def _collect(node: Node, names: list[str], deadline: float) -> tuple[int, dict[str, int]]:
    """Choose a position, and return it with the checksums that the members report for it."""
    found: dict[str, int] = {}
    with node.comparing() as index:
        while True:
            for name, report in node.reports().items():
                found.update((name, each) for at, each in report["checksums"] if at == index)
            if not _awaited(node, names, found) or steady_clock() >= deadline:
                return index, found
            node.pause()


def _awaited(node: Node, names: list[str], found: dict[str, int]) -> bool:
    """Whether a member that may still report a checksum has not done so."""
    reports = node.reports()
    return any(
        name == node.name or node.peers.may_be_running(name)
        for name in names
        if name not in found and reports.get(name, {}).get("state") != "forked"
    )


def _status(
    node: Node, name: str, report: Mapping[str, Any], checksum: int | None, reference: int | None
) -> tuple[str, str]:
    if report.get("state"):
        return "diverged", report["reason"]
    if checksum is not None:
        if checksum == reference:
            return "ok", ""
        if reference is None:
            return "diverged", "the checksums differ, and none has a majority or is the leader's"
        return "diverged", f"its checksum must be {reference:016x}, got {checksum:016x}"
    error = None if name == node.name else node.transport.error_for(name)
    return "unreachable", error or "it did not reach this position in time"


def resync(node: Node, name: str, ticket: int, timeout: float) -> bool:
    """Request that a member is rebuilt, and return whether it has been.

    The caller repeats the call with the same ticket. Raises UnavailableError if the resync cannot
    proceed for `timeout` seconds.
    """
    if node.members.voters == (name,):
        raise ConfigError(f"cannot resync node {name!r}: it is the only voter of the cluster")
    began = steady_clock()
    while ticket not in node.reports().get(name, {}).get("rebuilt", ()):
        obstacle, waited = _obstacle(node, name), steady_clock() - began
        if obstacle is None:
            node.request_resync(name, ticket)
            if waited > min(timeout, RESYNC_WAIT):
                return False
        elif waited > timeout:
            raise UnavailableError(f"cannot resync node {name!r}: {obstacle}", "unknown")
        elif node.leader == name:
            node.request_change("lead", "", {"from": name})
        node.pause()
    return True


def _obstacle(node: Node, name: str) -> str | None:
    """Return why a member cannot receive a snapshot now, and the remedy."""
    leader, reports = node.leader, node.reports()
    if name not in reports:
        return "it is not responding. Start it, or remove it from the cluster"
    if leader is None or leader not in reports:
        return "the cluster has no leader. Start a majority of the voters"
    if leader == name or reports[leader]["state"]:
        return f"no healthy voter has taken over from the leader {leader!r}. Start the other voters"
    return None
