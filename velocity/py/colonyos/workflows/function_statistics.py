"""Function statistics: call counts, waiting times and execution times."""

from datetime import datetime
from typing import Any

from velocity._core.document import Document
from velocity.py.colonyos.constants import RUNNING
from velocity.py.colonyos.processes.lifecycle import durations
from velocity.py.colonyos.storage.step import Step
from velocity.py.colonyos.storage.store import Data

_FIELDS = (
    ("minwaittime", "maxwaittime", "avgwaittime"),
    ("minexectime", "maxexectime", "avgexectime"),
)


def count_call(data: Data, step: Step, process: Document, moment: datetime) -> None:
    """Add a process that ends at `moment` to the statistics of its executor's function.

    `process` is the document before the transition. If it had already ended, it is not counted
    again.
    """
    if process["state"] != RUNNING:
        return
    colony = process["colonyname"]
    holder = {"executorid": process["assignedexecutorid"], "colonyname": colony}
    executor = data.executors.find_one(holder, sort="sequence")
    if executor is None:
        return
    offered = {
        "colonyname": colony,
        "executorname": executor["executorname"],
        "funcname": process["spec"]["funcname"],
    }
    for function in step.find_committed("functions", offered):
        step.competes_for = f"function {function.id}"
        step.update("functions", function.id, _counted(function, durations(process, moment)))


def _counted(function: Document, times: tuple[float, float]) -> dict[str, Any]:
    """Return the statistics after one more call, which waited and ran for these times."""
    calls = function["counter"]
    fields = {"counter": calls + 1}
    for (least, most, mean), seconds in zip(_FIELDS, times):
        if calls <= 0:
            fields[least] = fields[most] = fields[mean] = seconds
        else:
            fields[least] = min(function[least], seconds)
            fields[most] = max(function[most], seconds)
            fields[mean] = function[mean] + (seconds - function[mean]) / (calls + 1)
    return fields
