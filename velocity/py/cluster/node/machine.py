"""What Raft needs to know about the document state machine to schedule and compare its work."""

from __future__ import annotations

import re

from velocity.py.cluster.raft.entries import unpack
from velocity.py.cluster.state.machine import DocumentStateMachine
from velocity.py.cluster.state.replica import BY_ID
from velocity.py.wire.values import encoded

QUICK_BYTES = 64 << 10  # limit on an entry that is applied within a tick
CHECKSUM_MASK = (1 << 63) - 1  # messages have signed integers

# Matches a write of one document by id. A call is its number of fields, followed by its method.
_BY_ID = re.compile(
    b".(?:%b)" % b"|".join(re.escape(encoded({"method": name})[1:]) for name in sorted(BY_ID)),
    re.DOTALL,
)


class NodeStateMachine(DocumentStateMachine):
    """The StateMachine of a node."""

    def is_quick(self, data: bytes | None) -> bool:
        if data is None:
            return True
        return len(data) <= QUICK_BYTES and all(map(_BY_ID.match, unpack(data).calls))

    def checksum_at(self, index: int) -> int | None:
        # After a crash or a snapshot, the replica may be ahead, or in the middle of an entry.
        tip = self.replica.history.tip
        exact = self.replica.applied[0] == index and tip.begun == tip.applied
        return self.checksum() & CHECKSUM_MASK if exact else None
