"""What the server does with crons: starting the workflows whose time has come.

A workflow is submitted and its cron set to the next time as one step, so that any number of callers
at once start it once.
"""

from __future__ import annotations

from collections.abc import Iterator
from datetime import datetime
from functools import partial
from typing import Any

from velocity._core.document import Document
from velocity._core.errors import NotFoundError
from velocity.py.colonyos.automation.crons import cron_of
from velocity.py.colonyos.constants import FAILED, SUCCESS, ZERO_TIME
from velocity.py.colonyos.processes.lazy import list_of
from velocity.py.colonyos.serialization.json_time import utc
from velocity.py.colonyos.storage.store import Data, Step, Store, check_text
from velocity.py.colonyos.storage.store import now as clock
from velocity.py.colonyos.types.automation import Cron
from velocity.py.colonyos.types.graph import ProcessGraph
from velocity.py.colonyos.types.spec import WorkflowSpec
from velocity.py.colonyos.workflows.workflows import new_workflow, start_each


class CronRuns(Store):
    """The server's steps with crons."""

    def run_crons(self, now: datetime | None = None) -> list[ProcessGraph]:
        """Start the crons whose time has come, and return what was started. Call it once a second.

        The first look at a cron only sets its nextrun. now: an aware time, None: the clock's; its
        zone is that of expressions that name none. Any number may call it at once. A cron that
        fails, such as by a bad expression or workflowspec, stays as it is and does not stop the
        others. The first such error is raised after all had their turn.
        """
        data = self._data
        moment = clock() if now is None else now
        utc(moment, "now")  # raises if it is not aware

        def start(document: Document) -> Iterator[ProcessGraph]:
            if ZERO_TIME < document["nextrun"] and not cron_of(document).has_expired(moment):
                return
            graph = self._atomically(partial(_look, data, document.id, moment))
            if graph is not None:
                yield graph

        return start_each(data.crons, start)

    def run_cron(self, cron_id: str, now: datetime | None = None) -> ProcessGraph | None:
        """Start one cron's workflow at once, whatever its nextrun, which is counted from then.

        None: nothing was started, for the cron waits for its workflow before this one, which goes
        on or was cancelled. now: as run_crons has it. Raises NotFoundError, and what is wrong with
        its expression or its workflowspec.
        """
        data = self._data
        check_text(cron_id, "cron_id")
        moment = clock() if now is None else now
        utc(moment, "now")  # raises if it is not aware

        def step(run: Step) -> ProcessGraph | None:
            found = run.get("crons", cron_id)
            if found is None:
                raise NotFoundError(f"there is no cron {cron_id!r}")
            return _start(data, run, cron_of(found), moment)

        return self._atomically(step)


def _look(data: Data, id: str, moment: datetime, step: Step) -> ProcessGraph | None:
    """Look at a cron: set its first time, or start it if its time has come and nothing bars it."""
    found = step.get("crons", id)
    if found is None:
        return None
    cron = cron_of(found)
    if cron.nextrun == ZERO_TIME:
        step.update("crons", id, {"nextrun": cron.next_run(moment)})
        return None
    return _start(data, step, cron, moment) if cron.has_expired(moment) else None


def _start(data: Data, step: Step, cron: Cron, moment: datetime) -> ProcessGraph | None:
    """Start a cron's workflow, unless it has to wait for the one before."""
    previous = cron.prevprocessgraphid and step.get("processgraphs", cron.prevprocessgraphid)
    if previous and cron.waitforprevprocessgraph and previous["state"] not in (SUCCESS, FAILED):
        return None
    graph = new_workflow(
        step,
        data,
        cron.colonyname,
        WorkflowSpec.from_json(cron.workflowspec),
        cron.initiatorid,
        cron.initiatorname,
        _output(step, previous) if previous else [],
        moment,
    )
    run = {
        "nextrun": cron.next_run(moment),
        "lastrun": moment,
        "prevprocessgraphid": graph.processgraphid,
    }
    step.update("crons", cron.cronid, run)
    return graph


def _output(step: Step, graph: Document) -> list[Any]:
    """Concatenate the outputs of a graph's leaves, in the order of a walk from its roots.

    Processes may be gone, which retention removes apart from their graph: those are passed over.
    """
    output: list[Any] = []
    met: set[str] = set()
    left = graph["rootprocessids"][::-1]
    while left:
        id = left.pop()
        process = None if id in met else step.get("processes", id)
        met.add(id)
        if process is not None:
            left += process["children"][::-1]
            output += [] if process["children"] else list_of(process["out"])
    return output
