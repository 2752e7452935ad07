"""What each protocol version has changed in the meaning of a log entry.

The tail of a stored log may have an older version, and must give the results that were
acknowledged.
"""

from typing import NamedTuple


class Capability(NamedTuple):
    since: int  # the first protocol version with it

    def is_in(self, version: int) -> bool:
        return version >= self.since


VERSIONED_ENTRIES = Capability(2)  # an entry states its version
CLOSED_OPERATIONS = Capability(2)  # other calls are evaluated once (state/closed.py)
CLOCK_STEPS = Capability(2)  # the replica's clock returns from a time that was ahead

FENCES = Capability(3)  # an entry has a deadline and a number of fences
SEQUENCE_SPANS = Capability(3)
QUEUE_OPERATIONS = Capability(3)

CURRENT_QUEUE_RULES = Capability(4)  # earlier entries are applied with the rules of 0.3.0
PORTABLE_SIZES = Capability(4)  # size limits count field names in full (write/size_limit.h)
BOUNDED_STEPS = Capability(4)  # of index builds, schema changes and expiry (state/steps.py)

# Legacy queues store native values, and other legacy collections can be migrated. Nodes of
# version 4 would evaluate those calls differently.
ONE_VALUE_MODEL = Capability(5)
