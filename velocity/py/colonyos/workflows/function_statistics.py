"""Function statistics: call counts, waiting times and execution times."""

from __future__ import annotations

from datetime import datetime
from typing import Any

from velocity._core.document import Document
from velocity.py.colonyos.constants import RUNNING
from velocity.py.colonyos.processes.lifecycle import durations
from velocity.py.colonyos.storage.step import Step
from velocity.py.colonyos.storage.store import Data


def count_call(data: Data, step: Step, process: Document, moment: datetime) -> None:
    """Add a process that ends at `moment` to the statistics of its executor's function.

    `process` is the document before the transition. If it had already ended, it is not counted
    again.
    """
    if process["state"] != RUNNING:
        return
    colony = {"colonyname": process["colonyname"]}
    holder = {"executorid": process["assignedexecutorid"], **colony}
    executor = data.executors.find_one(holder, "sequence")
    if executor is None:
        return
    waited, took = durations(process, moment)
    offered = {
        **colony,
        "executorname": executor["executorname"],
        "funcname": process["spec"]["funcname"],
    }
    for function in step.find_committed("functions", offered):
        counted = {
            "counter": function["counter"] + 1,
            **_counted(function, "waittime", waited),
            **_counted(function, "exectime", took),
        }
        step.update("functions", function.id, counted)


def _counted(function: Document, what: str, seconds: float) -> dict[str, Any]:
    """Return the minimum, maximum and mean after one more call."""
    calls = function["counter"]
    if calls <= 0:
        return dict.fromkeys((f"min{what}", f"max{what}", f"avg{what}"), seconds)
    mean = function[f"avg{what}"]
    return {
        f"min{what}": min(function[f"min{what}"], seconds),
        f"max{what}": max(function[f"max{what}"], seconds),
        f"avg{what}": mean + (seconds - mean) / (calls + 1),
    }
