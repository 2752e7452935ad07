"""What each protocol version adds to the Raft log and to the messages between nodes.

Code asks whether a version has a capability, and never compares the numbers itself.
"""

from typing import NamedTuple

RELEASES = {1: "0.1.0", 2: "0.2.0", 3: "0.3.0", 4: "0.4.0"}  # the first with each version
NEWEST_VERSION = max(RELEASES)


class Capability(NamedTuple):
    """A behavior that needs the support of all nodes."""

    since: int  # the first protocol version with it

    def is_in(self, version: int) -> bool:
        return version >= self.since

    @property
    def release(self) -> str:
        """The first release with it."""
        return RELEASES[self.since]


VERSIONED_ENTRIES = Capability(2)  # an entry states its version
CLOSED_OPERATIONS = Capability(2)  # other calls are evaluated once (state/closed.py)
RECORD_LOADS = Capability(2)  # documents are stored with their versions and times
RENAMES = Capability(2)
CLOCK_STEPS = Capability(2)  # the replica's clock returns from a time that was ahead
REPLICA_CHECKS = Capability(2)  # checksums, resync and leadership transfer

FENCES = Capability(3)  # an entry has a deadline and a number of fences
FRAGMENTS = Capability(3)
CLUSTER_SETTINGS = Capability(3)  # leaders preserve them in the configuration
NAME_RESERVATIONS = Capability(3)
SEQUENCE_SPANS = Capability(3)
NATIVE_TYPES = Capability(3)
UNSHARDED_COLLECTIONS = Capability(3)
QUEUE_OPERATIONS = Capability(3)
FILTERED_WRITES = Capability(3)  # a write by filter is an operation
TRANSACTION_QUERIES = Capability(3)
EFFECT_RUNS = Capability(3)  # effects name their collection once for consecutive writes
SCOPED_PAUSES = Capability(3)  # a pause names its collections

BOUNDED_MATCHES = Capability(4)  # a write by filter states for how many matches it was admitted
CHECKSUM_CONDITIONS = Capability(4)  # effects can require that a collection is unchanged
CURRENT_QUEUE_RULES = Capability(4)  # earlier entries are applied with the rules of 0.3.0
PORTABLE_SIZES = Capability(4)  # size limits count field names in full (write/size_limit.h)
STREAMED_SNAPSHOTS = Capability(4)  # a follower may also discard its replica for one
BOUNDED_STEPS = Capability(4)  # of index builds, schema changes and expiry (state/steps.py)
LISTENER_REPORTS = Capability(4)  # a follower reports whether it waits for the commit index
LONG_LINKS = Capability(4)  # fragments count as heartbeats, so more of them may be in flight
