"""Optional features of the wire protocol, which a server lists in its WELCOME.

A client uses a feature only on a connection whose server has listed it, because a server rejects
frames, methods and arguments that it does not support. The names are part of the protocol and never
change. docs/internals/wire-protocol.md describes each.
"""

from collections.abc import Mapping
from typing import Any

Features = frozenset[str]

BACKFILL = "backfill"  # the call `_backfill`
BATCHES = "batches"  # the argument `batch_size` of `update_where` and `delete_where`
EDITS = "edits"  # an APPLY may contain edit programs
FIRST_MATCH = "first_match"  # the call `_first_match`
LIMITS = "limits"  # the argument `timeout`, and the settings for the limits of queries
MAILBOX_CALLS = "mailbox_calls"  # a mailbox accepts the CALL of a query
PAGE_LEVELS = "page_levels"  # the argument `consistency` of `_page`
PLACEMENT = "placement"  # the call `shard`, and that argument of `_create_collection`
QUEUE_DELAYS = "queue_delays"  # a release may have a delay, and an extension a time limit
QUEUE_EVENTS = "queue_events"  # the calls `_queue_take`, `_queue_apply` and `_queue_enable`
QUEUE_RULES = "queue_rules"  # the rules of queues, and the operation "done" in a commit
RENAMES = "renames"  # a READ or an APPLY may have the tag of the collection's name
REVALIDATION = "revalidation"  # the call `_revalidate`
REVISIONS = "revisions"  # the argument `expected_revision`, in a CALL and in an APPLY
SNAPSHOTS = "snapshots"  # `_open_snapshot`, `_close_snapshot`, and the field `snapshot` of a CALL
SUMMARIES = "summaries"  # the argument `summarize` of `_changes`
TYPES = "types"  # collections with native types; a client announces it too, in its HELLO
UNMET = "unmet"  # a commit may request an unmet condition as its result

# The name of MAILBOX_CALLS in 0.2.0, which no server may list. A TLS client of that release would
# send plaintext, and a server behind a proxy cannot detect that a client uses TLS.
_RETIRED = {"mailbox_queries": MAILBOX_CALLS}

# The features that every server of this release offers.
OFFERED: tuple[str, ...] = (
    BACKFILL,
    BATCHES,
    EDITS,
    FIRST_MATCH,
    LIMITS,
    PAGE_LEVELS,
    PLACEMENT,
    QUEUE_DELAYS,
    QUEUE_EVENTS,
    RENAMES,
    REVALIDATION,
    REVISIONS,
    SNAPSHOTS,
    SUMMARIES,
    TYPES,
)


def features_of(server_info: Mapping[str, Any]) -> Features:
    """Return the features in a WELCOME. The earliest releases list none."""
    listed = server_info.get("features")
    if type(listed) is not list:
        return frozenset()
    return frozenset(_RETIRED.get(each, each) for each in listed if type(each) is str)
