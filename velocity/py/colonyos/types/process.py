"""Process and Attribute: a function specification on its way, and values that belong to it."""

from __future__ import annotations

from dataclasses import dataclass, field
from datetime import datetime, timezone
from typing import Any

from velocity.py.colonyos.constants import PENDING, RUNNING, WAITING, ZERO_TIME
from velocity.py.colonyos.identifiers import attribute_id, random_id
from velocity.py.colonyos.serialization.json_kinds import wrong
from velocity.py.colonyos.serialization.json_object import JSONObject, named
from velocity.py.colonyos.serialization.json_time import unix_nanoseconds, utc
from velocity.py.colonyos.types.deferred import Deferred
from velocity.py.colonyos.types.spec import FunctionSpec

PRIORITY_NANOSECONDS = 86_400 * 10**9  # what one step of priority is worth: a day of waiting


@dataclass
class Attribute(JSONObject):
    """A value of a process. attributetype: IN, OUT, ERR or ENV. state: that of the process."""

    attributeid: str = ""
    targetid: str = ""
    targetcolonyname: str = ""
    targetprocessgraphid: str = ""
    state: int = 0
    attributetype: int = 0
    key: str = ""
    value: str = ""

    @classmethod
    def create(
        cls,
        targetid: str,
        targetcolonyname: str,
        targetprocessgraphid: str,
        attributetype: int,
        key: str,
        value: str,
    ) -> Attribute:
        """A new attribute, PENDING, with the id that its target, key and type decide."""
        return cls(
            attribute_id(targetid, key, attributetype),
            targetid,
            targetcolonyname,
            targetprocessgraphid,
            PENDING,
            attributetype,
            key,
            value,
        )


@dataclass
class Process(Deferred):
    """A function specification on its way. prioritytime: nanoseconds; queues ascend by it."""

    processid: str = ""
    initiatorid: str = ""
    initiatorname: str = ""
    assignedexecutorid: str = ""
    isassigned: bool = False
    state: int = 0
    prioritytime: int = 0
    submissiontime: datetime = ZERO_TIME
    starttime: datetime = ZERO_TIME
    endtime: datetime = ZERO_TIME
    waitdeadline: datetime = ZERO_TIME
    execdeadline: datetime = ZERO_TIME
    retries: int = 0
    attributes: list[Attribute] = field(default_factory=list)
    spec: FunctionSpec = field(default_factory=FunctionSpec)
    waitforparents: bool = False
    parents: list[str] = field(default_factory=list)
    children: list[str] = field(default_factory=list)
    processgraphid: str = ""
    input: list[Any] = named("in", list)
    output: list[Any] = named("out", list)
    errors: list[str] = field(default_factory=list)

    @classmethod
    def create(cls, spec: FunctionSpec) -> Process:
        """A new process for the specification, which it holds. Raises SchemaError."""
        if not isinstance(spec, FunctionSpec):
            wrong("spec", "FunctionSpec", spec)
        return cls(random_id(), state=WAITING, spec=spec)

    def waiting_time(self) -> float:
        """Seconds from submission to the start, or until now while it is WAITING."""
        end = datetime.now(timezone.utc) if self.state == WAITING else self.starttime
        return (end - self.submissiontime).total_seconds()

    def processing_time(self) -> float:
        """Seconds from the start to the end, or until now while it is RUNNING."""
        end = datetime.now(timezone.utc) if self.state == RUNNING else self.endtime
        return (end - self.starttime).total_seconds()

    def set_submission_time(self, t: datetime) -> None:
        """Set submissiontime, and prioritytime by it and the priority. Raises SchemaError."""
        self.submissiontime = utc(t, "Process.submissiontime")
        waited = self.spec.priority * PRIORITY_NANOSECONDS
        self.prioritytime = unix_nanoseconds(self.submissiontime) - waited
