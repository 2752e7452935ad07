"""Starts the workflows of crons that are due, as the ColonyOS server does.

One transaction submits the workflow and sets the next run, so concurrent callers start it once.
"""

from collections.abc import Callable, Iterator
from datetime import datetime
from functools import partial
from typing import Any

from velocity._core.document import Document
from velocity._core.errors import NotFoundError, QueryError, SchemaError
from velocity.py.colonyos.automation.crons import cron_of
from velocity.py.colonyos.constants import FAILED, RUNNING, WAITING, ZERO_TIME
from velocity.py.colonyos.processes.lazy import list_of
from velocity.py.colonyos.serialization.json_time import utc
from velocity.py.colonyos.storage.step import Step
from velocity.py.colonyos.storage.store import Data, Store, check_text
from velocity.py.colonyos.storage.store import now as clock
from velocity.py.colonyos.storage.timers import handle_each, in_insertion_order
from velocity.py.colonyos.types.automation import Cron
from velocity.py.colonyos.types.graph import ProcessGraph
from velocity.py.colonyos.types.spec import WorkflowSpec
from velocity.py.colonyos.workflows.graph_transitions import fail_for_input
from velocity.py.colonyos.workflows.submission import new_workflow

_UNFINISHED = [WAITING, RUNNING]


class CronRuns(Store):
    """The server's operations on crons."""

    def run_crons(self, now: datetime | None = None) -> list[ProcessGraph]:
        """Start the workflows of all crons that are due. Call it about once per second.

        For a cron without a `nextrun`, the call only sets it. Each start is a separate transaction,
        and concurrent callers start a workflow once. A cron with an invalid expression or
        `workflowspec` is left unchanged and does not stop the others. The first error is raised
        after all crons are processed.

        Args:
            now: A timezone-aware datetime. Defaults to the current time in UTC. Its time zone
                applies to expressions that do not specify one. Use a `ZoneInfo`, because a fixed
                offset does not follow daylight saving.

        Returns:
            The graphs that were started.
        """
        data = self._data
        moment = clock() if now is None else now
        return handle_each(due_crons(data, moment), partial(self._start_if_due, moment))

    def run_cron(self, cron_id: str, now: datetime | None = None) -> ProcessGraph | None:
        """Start a cron's workflow immediately, and schedule the next run from now.

        Args:
            cron_id: The cron's id.
            now: As for `run_crons`.

        Returns:
            The graph, or None if `waitforprevprocessgraph` is set and the previous graph is
            unfinished.

        Raises:
            NotFoundError: If the cron does not exist.
            QueryError: If its expression is invalid.
            SchemaError: If its `workflowspec` is invalid.
        """
        data = self._data
        check_text(cron_id, "cron_id")
        moment = clock() if now is None else now
        utc(moment, "now")  # raises if it is not aware

        def step(error: Exception | None, run: Step) -> ProcessGraph | None:
            found = run.get("crons", cron_id)
            if found is None:
                raise NotFoundError(f"cron {cron_id!r} does not exist")
            cron = cron_of(found)
            # A concurrent run may be later than `moment`, and its time must not be scheduled again.
            later = cron.lastrun > utc(moment, "now") and cron.nextrun > cron.lastrun
            return _start(data, run, cron, moment, error, cron.nextrun if later else None)

        return self._run(step)

    def _start_if_due(self, moment: datetime, cron: Document) -> Iterator[ProcessGraph]:
        graph = self._run(partial(_look, self._data, cron.id, moment))
        if graph is not None:
            yield graph

    def _run(
        self, step: Callable[[Exception | None, Step], ProcessGraph | None]
    ) -> ProcessGraph | None:
        """If the previous output is too large as an input, record a failed run and continue.

        An invalid expression or workflow makes the second attempt raise too.
        """
        try:
            return self._atomically(partial(step, None))
        except (SchemaError, QueryError) as error:
            return self._atomically(partial(step, error))


def due_crons(data: Data, moment: datetime, suspended: bool = True) -> list[Document]:
    """Return the crons that are due and do not wait for their previous run, in insertion order.

    `suspended` includes those that a server has suspended.
    """
    wanted = {"nextrun": {"$lt": utc(moment, "now")}}
    due = data.crons.find(wanted if suspended else {"suspended": None, **wanted}).documents
    awaited = {
        each.id: each["prevprocessgraphid"]
        for each in due
        if each["waitforprevprocessgraph"] and each["nextrun"] != ZERO_TIME
    }
    previous = {"_id": {"$in": list(awaited.values())}}
    graphs = data.processgraphs.find(previous, fields=["state"]) if awaited else ()
    unfinished = {each.id for each in graphs if each["state"] in _UNFINISHED}
    return in_insertion_order(each for each in due if awaited.get(each.id) not in unfinished)


def _look(
    data: Data, id: str, moment: datetime, error: Exception | None, step: Step
) -> ProcessGraph | None:
    """Set a cron's first run time, or start its workflow if it is due."""
    found = step.get("crons", id)
    cron = None if found is None else cron_of(found)
    if cron is not None and cron.nextrun == ZERO_TIME:
        first = cron.next_run(moment)
        if first != ZERO_TIME:
            step.update("crons", id, {"nextrun": first})
            return None
    elif cron is not None and cron.has_expired(moment):
        return _start(data, step, cron, moment, error)
    step.rollback()  # in a cluster, even a commit without writes is a Raft log entry
    return None


def _start(
    data: Data,
    step: Step,
    cron: Cron,
    local: datetime,
    error: Exception | None,
    nextrun: datetime | None = None,
) -> ProcessGraph | None:
    """Start a cron's workflow, unless it has to wait for the one before.

    The next run is `nextrun`, or else the first after `local`, in that time's zone. With the
    `error` of an earlier attempt, the workflow gets no input and fails.
    """
    moment = utc(local, "now")  # deadlines are added to it, which other zones do on the wall clock
    previous = cron.prevprocessgraphid and step.get("processgraphs", cron.prevprocessgraphid)
    if previous and cron.waitforprevprocessgraph and previous["state"] in _UNFINISHED:
        step.rollback()
        return None
    graph = new_workflow(
        step,
        data,
        cron.colonyname,
        WorkflowSpec.from_json(cron.workflowspec),
        cron.initiatorid,
        cron.initiatorname,
        _output(data, step, previous) if previous and error is None else [],
        moment,
    )
    if error is not None:
        fail_for_input(data, step, graph.processgraphid, graph.processids, error, moment)
        graph.state = FAILED
    run = {
        "nextrun": nextrun or cron.next_run(local),
        "lastrun": moment,
        "prevprocessgraphid": graph.processgraphid,
    }
    step.update("crons", cron.cronid, run)
    return graph


def _output(data: Data, step: Step, graph: Document) -> list[Any]:
    """Concatenate the outputs of a graph's leaves, in traversal order.

    Missing processes are skipped, because retention may remove them before their graph.
    The commit does not check them, or the executors of a large graph would starve its cron.
    """
    members = data.processes.find({"processgraphid": graph.id}, fields=["children"])
    unvisited = {each.id: each["children"] for each in members}
    leaves, left = [], graph["rootprocessids"][::-1]
    while left:
        id = left.pop()
        if children := unvisited.pop(id, None):
            left += children[::-1]
        elif children is not None:
            leaves.append(id)
    found = step.peek_many("processes", leaves, ["out"])
    return [value for leaf in found for value in list_of(leaf["out"])]
