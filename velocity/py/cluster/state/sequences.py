"""The sequence numbers of a node's change streams. All are below 2**53, and so exact in JSON.

A replicated number must identify a position: a cluster id, a term and an index. These do not fit
into it, so the calls of each cluster and term are numbered within one *span*, which begins after a
pseudorandom gap. The numbers of another history, such as the one that a restore has discarded, then
fall into a gap or beyond the end.

Before protocol version 3, a number is computed from the index alone. Those form the first span.
"""

import hashlib
from collections.abc import Mapping, Sequence
from typing import Any, NamedTuple

from velocity._core.engine import Engine
from velocity.py.cluster.raft import capabilities
from velocity.py.cluster.raft.entries import CallBatch

# The ranges of sequence numbers. Those of an engine, which 0.1.0 issued, are below both.
REPLICATED_BASE = 1 << 48
PER_NODE_BASE = 1 << 52
CALL_BITS = 20  # an entry has fewer calls than this can count

NUMBERING = "numbering"  # the replica's internal document with the Numbering
GAPS_MAX = 1000  # the numbers of older spans are rejected
# A gap takes at most one such part of the unused numbers, so these do not run out.
# The chance that a number of another history is accepted is about the length of the spans divided
# by the largest gap.
CLUSTER_PARTS, TERM_PARTS = 16, 1 << 18
UNUSED_MIN = 1 << 40  # assumed if the first span has left fewer

Marker = Mapping[str, Any]


def per_node_base(engine: Engine) -> int:
    """Return the offset of the sequence numbers of a node's local or eventual collections.

    It is random, so that other nodes reject these numbers.
    """
    return PER_NODE_BASE + int.from_bytes(engine.uuid, "little") % (PER_NODE_BASE // 2)


def sequence_of(index: int, call: int) -> int:
    """Return the sequence number of an entry's call in the first span. The first call is 1."""
    return REPLICATED_BASE + (index << CALL_BITS) + call


def last_applied(marker: Marker) -> int:
    """Return the sequence number between a marker's entry and the calls of the next."""
    return marker.get("sequence") or sequence_of(marker["index"] + 1, 0)


def last_begun(marker: Marker) -> int:
    """Return the sequence number of the last call that had begun when a marker was stored."""
    return int(last_applied(marker) + marker["calls"] + marker.get("running", False))


def after_entry(before: int, index: int, batch: CallBatch | None, version: int) -> int:
    """Return `last_applied` after an entry. The removal of expired documents counts as a call."""
    if not capabilities.SEQUENCE_SPANS.is_in(version):
        return sequence_of(index + 1, 0)
    return before if batch is None else before + len(batch.calls) + 2


class Numbering(NamedTuple):
    """The cluster and term of the current span, and the exclusive bounds of the gaps before it."""

    cluster: int | None = None
    term: int = 0
    gaps: Sequence[Sequence[int]] = ()

    @property
    def start(self) -> int:
        """The number before the first call of the current span."""
        return self.gaps[-1][1]

    def skips(self, sequence: int) -> bool:
        return sequence < REPLICATED_BASE or any(low < sequence < high for low, high in self.gaps)

    def with_span(self, cluster: int, term: int, time: int, end: int) -> Numbering:
        """End the current span at `end`, and begin one whose first entry has this time.

        The time tells apart two histories that reach the same term from one disk image.
        """
        parts = TERM_PARTS if cluster == self.cluster else CLUSTER_PARTS
        widest = max(PER_NODE_BASE - end, UNUSED_MIN) // parts
        digest = hashlib.blake2b(f"{cluster} {term} {time}".encode(), digest_size=8).digest()
        gaps = [*self.gaps, [end, end + int.from_bytes(digest, "little") % widest]]
        if len(gaps) > GAPS_MAX:
            gaps[:2] = [[0, gaps[1][1]]]
        return Numbering(cluster, term, gaps)
