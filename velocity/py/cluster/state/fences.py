"""Fences, which keep the writes that have failed on a node from being applied later.

A batch states how many fences of its session the node had applied when it sent the batch. If there
are more by the time that it is applied, it is skipped. The node then sends it again, without the
calls that have failed and those of the fenced connections.
"""

from velocity.py.api.backend import Op
from velocity.py.embedded.collection import EmbeddedCollection

FENCE = "_fence"
SESSIONS_MAX = 1000  # the most recently fenced ones are remembered
CONNECTIONS_MAX = 10_000  # likewise for each session; a node has no more at a time
_PREFIX = "fence/"


def _id_of(session: int) -> str:
    return f"{_PREFIX}{session:016x}"


def count_fences(meta: EmbeddedCollection, session: int) -> int:
    """Return the number of a session's fences. `meta` is the replica's internal collection."""
    stored = meta.get(_id_of(session))
    return 0 if stored is None else int(stored["total"])


def fenced_connections(meta: EmbeddedCollection, session: int) -> list[int]:
    """Return the connections that a session's fences have named."""
    stored = meta.get(_id_of(session))
    return [] if stored is None else list(stored["connections"])


def add_fence(meta: EmbeddedCollection, session: int, connection: int) -> None:
    """Apply FENCE. `connection` is 0 if the node itself has reported the failure."""
    total, connections = count_fences(meta, session), fenced_connections(meta, session)
    if connection and connection not in connections:
        connections = [*connections, connection][-CONNECTIONS_MAX:]
    fields = {"total": total + 1, "connections": connections}
    writes: list[Op] = [("put", meta, _id_of(session), fields, None, None)]
    if not total:
        others = [(each._stamp, each.id) for each in meta.scan(prefix=_PREFIX)]
        if len(others) >= SESSIONS_MAX:
            writes.append(("delete", meta, min(others)[1], None, None, None))
    meta._engine.apply(writes)
