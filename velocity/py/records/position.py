"""A position in the Raft log of a cluster."""

from dataclasses import dataclass


@dataclass(frozen=True)
class Position:
    """An entry of a cluster's Raft log, as returned by `db.cluster.position()`.

    Within one cluster, the greater `(term, index)` is the newer position. Positions of different
    clusters cannot be compared.

    Attributes:
        cluster_id: The id of the cluster, or 0 before its first election. A restored or recovered
            cluster has a new id.
        term: The term of the leader that appended the entry.
        index: The index of the entry.
    """

    cluster_id: int
    term: int
    index: int

    def __str__(self) -> str:
        return f"cluster {self.cluster_id}, term {self.term}, index {self.index}"
