"""The documents of a queue's collection. docs/internals/queue.md describes their fields."""

from collections.abc import Mapping, Sequence
from typing import Any

from velocity.py.language.arguments import any_ties

# The core has these in db/job_fields.h.
RESERVED = "_velocity/"  # begins the id of each document that is not a job
SETTINGS = f"{RESERVED}settings"
PAUSED = f"{RESERVED}paused/"
SCHEDULE = f"{RESERVED}schedule/"
OTHER_STATES = ["settings", "paused", "schedule", "lease"]  # of those documents
BLOCKED = 9 * 10**18  # the `due` of a job that waits for its key

TIMED = {"state": {"$in": ["delayed", "held"]}}
ORDER = ["-priority", "due", "sequence"]
BY_DUE = any_ties("due")
# The fields and the filter of each index. The core finds them by name (queue/queue.c).
INDEXES: dict[str, tuple[list[str], dict[str, Any] | None]] = {
    "queue_ready": (ORDER, {"state": "ready"}),
    "queue_topics": (["state", "topic", *ORDER], None),
    "queue_timers": (["due"], TIMED),
}
KEY_INDEX: dict[str, Any] = {  # the arguments of create_index, at the first use of a key
    "fields": ["key", "attempts", "sequence"],
    "where": {"key": {"$gte": ""}, "state": {"$in": ["delayed", "ready", "held"]}},
    "name": "queue_keys",
}
SLOT_INDEX: dict[str, Any] = {  # likewise, once a key_limit is stored
    "fields": ["key", "state", "due", "position", "sequence"],
    "where": KEY_INDEX["where"],
    "name": "queue_slots",
}
# A replica reads all jobs with equal entries to order them, and those of queue_timers are many.
DUE_INDEX: dict[str, Any] = {"fields": ["due", "sequence"], "where": TIMED, "name": "queue_due"}
DUE_FIELDS = [  # those that a promotion depends on
    "state", "due", "sequence", "position", "attempts", "max_attempts", "deadline", "cancelled",
    "token", "next.state", "next.due",
]  # fmt: skip


def ready_in(topics: Sequence[str]) -> dict[str, Any]:
    """Return the filter for the ready jobs of these topics."""
    if not topics:
        return {"state": "ready"}
    return {"state": "ready", "topic": topics[0] if len(topics) == 1 else {"$in": list(topics)}}


def is_held(job: Mapping[str, Any], token: int, now: int) -> bool:
    return bool(job.get("state") == "held" and job.get("token") == token and job["due"] > now)


def position_of(job: Mapping[str, Any]) -> int:
    """Return the `due` with which a held job returns to its place."""
    return int(job.get("position") or job.get("sequence") or job["due"])
