"""The result of comparing the replicas of a cluster."""

from dataclasses import dataclass


@dataclass(frozen=True)
class ReplicaCheck:
    """The result for one node, as returned by `db.cluster.check()`.

    Attributes:
        node_id: The id of the node.
        status: `"ok"`, `"diverged"` or `"unreachable"` (it reported no checksum in time).
        index: The position in the Raft log at which the nodes were compared.
        checksum: The checksum of its quorum and strong collections at that position, or None.
        detail: The reason for a status other than `"ok"`, or an empty string.
    """

    node_id: str
    status: str
    index: int
    checksum: int | None
    detail: str = ""

    @property
    def agrees(self) -> bool:
        """Whether the node is known to have the same data as the cluster."""
        return self.status == "ok"
