"""Generators and crons, which start workflows by argument count or on a schedule."""

import random
from dataclasses import dataclass
from datetime import UTC, datetime, timedelta

from velocity._core.errors import QueryError
from velocity.py.colonyos.constants import ZERO_TIME
from velocity.py.colonyos.identifiers import random_id
from velocity.py.colonyos.serialization.json_object import JSONObject
from velocity.py.colonyos.serialization.json_time import utc
from velocity.py.colonyos.types.cron_expression import next_match


@dataclass
class Generator(JSONObject):
    """A trigger that submits a workflow when enough arguments are queued.

    Attributes:
        generatorid: The generator's id.
        initiatorid: The submitter's id.
        initiatorname: The submitter's name.
        colonyname: The colony's name.
        name: A name that is unique in the colony.
        workflowspec: A `WorkflowSpec` as a JSON string.
        trigger: The number of arguments per workflow. Disabled if below 1.
        timeout: Seconds since the last run, or since `firstpack` before any run, after which fewer
            arguments are enough. Disabled if below 1.
        firstpack: The time the first argument was queued.
        lastrun: The time a workflow was last submitted.
        queuesize: The number of queued arguments, as reported by a server. Not stored.
        checkerperiod: The server's polling period. Not stored.
    """

    generatorid: str = ""
    initiatorid: str = ""
    initiatorname: str = ""
    colonyname: str = ""
    name: str = ""
    workflowspec: str = ""
    trigger: int = 0
    timeout: int = 0
    firstpack: datetime = ZERO_TIME
    lastrun: datetime = ZERO_TIME
    queuesize: int = 0
    checkerperiod: int = 0

    def due(self, count: int, now: datetime | None = None) -> int:
        """Return the number of workflows to submit.

        Args:
            count: The number of queued arguments.
            now: A timezone-aware datetime. Defaults to the current time.

        Returns:
            `count // trigger` if the trigger is reached. Otherwise 1 if an argument is queued and
            the timeout has passed, else 0.

        Raises:
            SchemaError: If `now` is naive.
        """
        if self.trigger > 0 and count >= self.trigger:
            return count // self.trigger
        return int(count >= 1 and self.timeout > 0 and self._timed_out(_moment(now)))

    def _timed_out(self, now: datetime) -> bool:
        since = self.firstpack if self.lastrun == ZERO_TIME else self.lastrun
        if since == ZERO_TIME:
            return False
        since = utc(since, "Generator.firstpack or lastrun")
        elapsed = now.replace(microsecond=0) - since.replace(microsecond=0)
        return elapsed.total_seconds() > self.timeout


@dataclass
class GeneratorArg(JSONObject):
    """An argument in a generator's queue.

    Attributes:
        id: The argument's id.
        generatorid: The generator's id.
        colonyname: The colony's name.
        arg: The value.
    """

    id: str = ""
    generatorid: str = ""
    colonyname: str = ""
    arg: str = ""

    @classmethod
    def create(cls, generatorid: str, colonyname: str, arg: str) -> GeneratorArg:
        """Return an argument with a new id.

        Args:
            generatorid: The generator's id.
            colonyname: The colony's name.
            arg: The value.
        """
        return cls(random_id(), generatorid, colonyname, arg)


@dataclass
class Cron(JSONObject):
    """A workflow that is submitted at an interval or on a cron schedule.

    Attributes:
        cronid: The cron's id.
        initiatorid: The submitter's id.
        initiatorname: The submitter's name.
        colonyname: The colony's name.
        name: A name that is unique in the colony.
        cronexpression: A six-field cron expression, used unless `interval` is positive.
        interval: Seconds between runs.
        random: Whether to run at a random time within the interval.
        nextrun: The time of the next run.
        lastrun: The time of the last run.
        workflowspec: A `WorkflowSpec` as a JSON string.
        prevprocessgraphid: The id of the graph that the last run submitted.
        waitforprevprocessgraph: Whether to wait until that graph has ended.
        checkerperiod: The server's polling period. Not stored.
    """

    cronid: str = ""
    initiatorid: str = ""
    initiatorname: str = ""
    colonyname: str = ""
    name: str = ""
    cronexpression: str = ""
    interval: int = 0
    random: bool = False
    nextrun: datetime = ZERO_TIME
    lastrun: datetime = ZERO_TIME
    workflowspec: str = ""
    prevprocessgraphid: str = ""
    waitforprevprocessgraph: bool = False
    checkerperiod: int = 0

    def next_run(self, now: datetime | None = None) -> datetime:
        """Return the time of the next run in UTC, or `ZERO_TIME` if none is within five years.

        A positive `interval` counts from `now`. Otherwise the result is the next match of
        `cronexpression`, in the time zone of `now` unless the expression specifies one.

        Args:
            now: A timezone-aware datetime. Defaults to the current time.

        Raises:
            QueryError: If the expression is invalid, or the interval ends after the year 9999.
            SchemaError: If `now` is naive.
        """
        if self.interval <= 0:
            return next_match(self.cronexpression, now or datetime.now(UTC))
        seconds = random.randrange(self.interval) if self.random else self.interval
        try:
            return _moment(now) + timedelta(seconds=seconds)
        except OverflowError as error:
            raise QueryError(
                f"interval must end before the year 10000, got {self.interval} seconds"
            ) from error

    def has_expired(self, now: datetime | None = None) -> bool:
        """Return True if `nextrun` is before `now`.

        Args:
            now: A timezone-aware datetime. Defaults to the current time.
        """
        return _moment(now) > self.nextrun


def _moment(now: datetime | None) -> datetime:
    return datetime.now(UTC) if now is None else utc(now, "now")
