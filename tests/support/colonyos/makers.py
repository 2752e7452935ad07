"""Factories of typical ColonyOS objects. Each argument overrides one default."""

from typing import Any

from velocity.py.colonyos import (
    GPU,
    Capabilities,
    Colony,
    Conditions,
    Executor,
    FunctionSpec,
    Hardware,
    Process,
    Software,
    random_id,
)

COLONY, KIND = "dev", "python"  # a colony name and an executor type


def a_colony(name: str = COLONY, **fields: Any) -> Colony:
    """A colony with a random id."""
    return Colony(**{"colonyid": random_id(), "name": name, **fields})


def an_executor(name: str = "worker", colony: str = COLONY, **fields: Any) -> Executor:
    """An executor that has one machine and one program."""
    machine = Hardware("AMD", 1, "4000m", 4, "16Gi", "100Gi", GPU("A100", "40Gi", 1, 1))
    return Executor(
        **{
            "executorid": random_id(),
            "executortype": KIND,
            "executorname": name,
            "colonyname": colony,
            "capabilities": Capabilities([machine], [Software("cli", "image", "1")]),
            **fields,
        }
    )


def a_spec(
    colony: str = COLONY, kind: str = KIND, conditions: Any = None, **fields: Any
) -> FunctionSpec:
    """A function that any executor of the colony may run. `conditions` adds conditions."""
    wanted = Conditions(**{"colonyname": colony, "executortype": kind, **(conditions or {})})
    return FunctionSpec(**{"nodename": "task", "funcname": "run", "conditions": wanted, **fields})


def a_process(
    colony: str = COLONY, kind: str = KIND, conditions: Any = None, **fields: Any
) -> Process:
    """A process for a_spec(...) that has not been added yet."""
    return Process.create(a_spec(colony, kind, conditions, **fields))
