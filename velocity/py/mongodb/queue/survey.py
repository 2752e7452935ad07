"""Survey: the rules of a queue, and the leases and schedules that end soon, from one query."""

import math
import time
from collections.abc import Sequence
from dataclasses import dataclass, field

from velocity._core.document import Document
from velocity.py.api.queue.arguments import SECOND
from velocity.py.api.queue.documents import DUE_FIELDS
from velocity.py.api.queue.settings import NAMES, settings_in
from velocity.py.mongodb.queue.table import SURVEYED, JobTable, document

LIFETIME = 1.0  # seconds for which a client relies on the rules, so a change of them waits
TIMERS_MAX = 64  # leases and schedules in one survey
JOB_FIELDS = [*DUE_FIELDS, "claims", "key", "next.key"]  # for any change of a held job


@dataclass
class Survey:
    began: float = -math.inf  # on the monotonic clock
    seconds: float = LIFETIME  # that it has looked ahead
    has_rules: bool = False  # otherwise the server rejects our writes once the queue has any
    settings: dict[str, int] = field(default_factory=dict)
    paused: set[str | None] = field(default_factory=set)  # None stands for the whole queue
    swept: str = ""  # the key after which the sweep continues
    ended: list[Document] = field(default_factory=list)  # held jobs whose leases have ended
    leases: list[Document] = field(default_factory=list)  # lease documents that have, of a copy
    schedule_due: float = math.inf
    lease_due: float = math.inf  # the first end of a lease that is not in `ended`

    @property
    def is_current(self) -> bool:
        return time.monotonic() - self.began < LIFETIME

    @property
    def key_limit(self) -> int:
        return self.settings.get("key_limit", 1)


def read(table: JobTable, now: int, skipped: Sequence[str], seconds: float = LIFETIME) -> Survey:
    """Look `seconds` ahead. Settings and pauses have no due time, so they come first."""
    survey, limit = Survey(time.monotonic(), seconds, table.has_rules), TIMERS_MAX
    soon = {"$not": {"$gt": now + int(seconds * SECOND)}}
    query = {**SURVEYED, "due": soon, "_id": {"$nin": skipped}}
    fields = [*JOB_FIELDS, *NAMES, "topic", "job"]
    while len(found := table.find("queue_survey", query, {"due": 1}, limit, fields)) == limit:
        if "due" in found[-1]:
            survey.lease_due = found[-1]["due"]
            break
        limit *= 4
    for stored in found:
        each, state = document(stored), stored["state"]
        if state == "settings":
            survey.settings, survey.swept = settings_in(each), stored["_v"].get("k", "")
        elif state == "paused":
            survey.paused.add(each.get("topic"))
        elif state == "schedule":
            survey.schedule_due = min(survey.schedule_due, each["due"])
        elif each["due"] > now:
            survey.lease_due = min(survey.lease_due, each["due"])
        else:
            (survey.ended if state == "held" else survey.leases).append(each)
    return survey
