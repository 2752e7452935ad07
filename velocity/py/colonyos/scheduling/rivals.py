"""Keeps nodes and programs that assign from one workflow from racing for the head of its queue.

After one has lost such a race, it takes for a while any of the first processes that the workflow
submitted at the same time and with the same priority.
"""

import os
from collections.abc import Callable
from time import monotonic
from typing import Any

from velocity._core.document import Document
from velocity.py.colonyos.processes.candidates import QUEUE_ORDER
from velocity.py.colonyos.storage.step import Step
from velocity.py.colonyos.storage.store import Data

SPREAD = 64  # processes; must divide 256
SPREAD_PERIOD = 1.0  # seconds


class Choice:
    """Chooses the process for each attempt of one assignment."""

    _tried = ""  # the id of the previous attempt's process

    def next(
        self, data: Data, step: Step, where: dict[str, Any], first: Callable[[], Document | None]
    ) -> Document | None:
        """Return a candidate, in the turn of its graph. `first` returns the head of the queue."""
        if self._tried and data.processes.count({"_id": self._tried, "isassigned": True}):
            data.spread_until = monotonic() + SPREAD_PERIOD
        process, self._tried = first(), ""
        if process is not None and (graph_id := process["processgraphid"]):
            step.take_turn(graph_id)
            process = first()  # the previous holder of the turn may have taken it
            if process is not None and process["processgraphid"] == graph_id:
                if monotonic() < data.spread_until:
                    process = _any_equal(data, where, process)
                self._tried = process.id
        if process is not None:
            step.competes_for = f"queue {process['colonyname']} {process['executortype']}"
            step.remember("processes", process)
        return process


def _any_equal(data: Data, where: dict[str, Any], first: Document) -> Document:
    equals = {**where, "prioritytime": first["prioritytime"]}
    offset = os.urandom(1)[0] % SPREAD  # differs between forked workers, whatever the seed
    found = data.processes.find(equals, sort=QUEUE_ORDER, limit=1, offset=offset)
    if not found.documents and found.total > 1:
        found = data.processes.find(equals, sort=QUEUE_ORDER, limit=1, offset=offset % found.total)
    return next((it for it in found if it["processgraphid"] == first["processgraphid"]), first)
