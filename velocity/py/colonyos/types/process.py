"""Process, a submitted function specification, and its attributes."""

from dataclasses import dataclass, field
from datetime import UTC, datetime
from typing import Any

from velocity.py.colonyos.constants import PENDING, RUNNING, WAITING, ZERO_TIME
from velocity.py.colonyos.identifiers import attribute_id, random_id
from velocity.py.colonyos.serialization.json_kinds import wrong
from velocity.py.colonyos.serialization.json_object import JSONObject, named
from velocity.py.colonyos.serialization.json_time import unix_nanoseconds, utc
from velocity.py.colonyos.types.deferred import Deferred
from velocity.py.colonyos.types.spec import FunctionSpec

PRIORITY_NANOSECONDS = 86_400 * 10**9  # one priority level equals a day of waiting


@dataclass
class Attribute(JSONObject):
    """A key-value pair that belongs to a process.

    Attributes:
        attributeid: The id, derived from the target, key and type.
        targetid: The process's id.
        targetcolonyname: The process's colony.
        targetprocessgraphid: The id of the process's graph, or `""`.
        state: The state, which follows that of the process.
        attributetype: `IN`, `OUT`, `ERR` or `ENV`.
        key: The key.
        value: The value.
    """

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
        """Return a `PENDING` attribute whose id is derived from its target, key and type.

        Args:
            targetid: The process's id.
            targetcolonyname: The process's colony.
            targetprocessgraphid: The id of the process's graph, or `""`.
            attributetype: `IN`, `OUT`, `ERR` or `ENV`.
            key: The key.
            value: The value.
        """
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
    """A submitted function specification and the state of its execution.

    A process read from the database is a snapshot that decodes each field on first access. It can
    be compared, copied and pickled like any other.

    Attributes:
        processid: The process's id.
        initiatorid: The submitter's id.
        initiatorname: The submitter's name.
        assignedexecutorid: The id of its executor, or `""`.
        isassigned: Whether it is assigned. Remains True after it finishes.
        state: `WAITING`, `RUNNING`, `SUCCESS`, `FAILED` or `CANCELLED`.
        prioritytime: The queue's ascending sort key: the submission time in Unix nanoseconds, minus
            one day per priority level.
        submissiontime: The time of submission.
        starttime: The time of assignment.
        endtime: The time it finished or was last unassigned.
        waitdeadline: The time by which it must be assigned, or `ZERO_TIME`.
        execdeadline: The time by which it must finish, or `ZERO_TIME`.
        retries: The number of times it was unassigned.
        attributes: Its attributes.
        spec: The function specification.
        waitforparents: Whether it is waiting for its parents, and so cannot be claimed.
        parents: The ids of the processes that it depends on.
        children: The ids of the processes that depend on it.
        processgraphid: The id of its graph, or `""`.
        input: The input values (`in` in JSON).
        output: The output values (`out` in JSON).
        errors: The error messages.
    """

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
        """Return a `WAITING` process with a new id.

        Args:
            spec: The function specification. It is not copied.

        Raises:
            SchemaError: If `spec` is not a `FunctionSpec`.
        """
        if not isinstance(spec, FunctionSpec):
            wrong("spec", FunctionSpec, spec)
        return cls(random_id(), state=WAITING, spec=spec)

    def waiting_time(self) -> float:
        """Return the seconds from submission to start, or to now if the process is `WAITING`."""
        end = datetime.now(UTC) if self.state == WAITING else self.starttime
        return (end - self.submissiontime).total_seconds()

    def processing_time(self) -> float:
        """Return the seconds from start to end, or to now if the process is `RUNNING`."""
        end = datetime.now(UTC) if self.state == RUNNING else self.endtime
        return (end - self.starttime).total_seconds()

    def set_submission_time(self, t: datetime) -> None:
        """Set `submissiontime`, and compute `prioritytime` from it and the priority.

        Args:
            t: A timezone-aware datetime.

        Raises:
            SchemaError: If `t` is naive.
        """
        self.submissiontime = utc(t, "Process.submissiontime")
        waited = self.spec.priority * PRIORITY_NANOSECONDS
        self.prioritytime = unix_nanoseconds(self.submissiontime) - waited
