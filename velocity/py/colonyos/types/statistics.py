"""Statistics: counts of colonies, executors, processes and workflows."""

from dataclasses import dataclass

from velocity.py.colonyos.serialization.json_object import JSONObject


@dataclass
class Statistics(JSONObject):
    """Counts for one colony or for all colonies.

    Attributes:
        colonies: Colonies.
        executors: Executors.
        activeexecutors: Active executors.
        unregisteredexecutors: `UNREGISTERED` executors.
        waitingprocesses: `WAITING` processes.
        runningprocesses: `RUNNING` processes.
        successfulprocesses: `SUCCESS` processes.
        failedprocesses: `FAILED` processes.
        cancelledprocesses: `CANCELLED` processes.
        waitingworkflows: `WAITING` graphs.
        runningworkflows: `RUNNING` graphs.
        successfulworkflows: `SUCCESS` graphs.
        failedworkflows: `FAILED` graphs.
        cancelledworkflows: `CANCELLED` graphs.
    """

    colonies: int = 0
    executors: int = 0
    activeexecutors: int = 0
    unregisteredexecutors: int = 0
    waitingprocesses: int = 0
    runningprocesses: int = 0
    successfulprocesses: int = 0
    failedprocesses: int = 0
    cancelledprocesses: int = 0
    waitingworkflows: int = 0
    runningworkflows: int = 0
    successfulworkflows: int = 0
    failedworkflows: int = 0
    cancelledworkflows: int = 0
