"""Every content method rejects None, wrong types, and any call after close()."""

import inspect

import pytest

from velocity import DatabaseClosedError, SchemaError
from velocity.py.colonyos import (
    Blueprint,
    BlueprintDefinition,
    BlueprintHistory,
    ColonyOSAdapter,
    Cron,
    File,
    Generator,
    GeneratorArg,
    Snapshot,
)
from velocity.py.colonyos.admin.retention import Retention
from velocity.py.colonyos.automation.cron_runs import CronRuns
from velocity.py.colonyos.automation.crons import Crons
from velocity.py.colonyos.automation.generator_args import GeneratorArgs
from velocity.py.colonyos.automation.generator_runs import GeneratorRuns
from velocity.py.colonyos.automation.generators import Generators
from velocity.py.colonyos.blueprints.blueprints import Blueprints
from velocity.py.colonyos.blueprints.definitions import BlueprintDefinitions
from velocity.py.colonyos.blueprints.history import BlueprintHistories
from velocity.py.colonyos.content.file_labels import FileLabels
from velocity.py.colonyos.content.files import Files
from velocity.py.colonyos.content.logs import Logs
from velocity.py.colonyos.content.snapshots import Snapshots
from velocity.py.colonyos.storage.store import now

pytestmark = pytest.mark.slow

GROUPS = [
    Generators,
    GeneratorArgs,
    GeneratorRuns,
    Crons,
    CronRuns,
    Logs,
    Files,
    FileLabels,
    Snapshots,
    Blueprints,
    BlueprintDefinitions,
    BlueprintHistories,
    Retention,
]
VALID = {
    "generator": Generator,
    "generator_arg": GeneratorArg,
    "cron": Cron,
    "file": File,
    "snapshot": Snapshot,
    "blueprint": Blueprint,
    "sd": BlueprintDefinition,
    "history": BlueprintHistory,
    "next_run": now,
    "last_run": now,
    "count": int,
    "limit": int,
    "days": int,
    "since": int,
    "timestamp": int,
    "generation": int,
    "retention_period": int,
    "exact": bool,
    "status": dict,
}
MAY_BE_NONE = {"now", "added", "executor_id", "batch_size"}
MAY_BE_NONE_IN = {  # by method
    name: {"colony_name"}
    for name in (
        "get_logs_by_executor",
        "get_logs_by_executor_since",
        "get_logs_by_executor_latest",
    )
}

METHODS = [
    pytest.param(name, list(inspect.signature(method).parameters)[1:], id=name)
    for group in GROUPS
    for name, method in vars(group).items()
    if inspect.isfunction(method) and not name.startswith("_")
]


def arguments(names):
    """A valid value for each required parameter. Parameters not listed in VALID are strings."""
    return {name: VALID.get(name, str)() for name in names if name not in MAY_BE_NONE}


def test_base_classes_do_not_override_each_other():
    """The groups are mixins, so the first definition of a name would hide any other."""
    owners = {}
    for group in ColonyOSAdapter.__mro__[1:-1]:
        for name in vars(group):
            if not name.startswith("__"):
                owners.setdefault(name, []).append(group.__name__)
    assert {name: groups for name, groups in owners.items() if len(groups) > 1} == {}


def test_method_list_is_complete():
    assert len(METHODS) > 100
    assert len({each.values[0] for each in METHODS}) == len(METHODS)


@pytest.mark.parametrize("method, names", METHODS)
def test_method_raises_after_close(adapter, method, names):
    adapter.close()
    with pytest.raises(DatabaseClosedError):
        getattr(adapter, method)(**arguments(names))


@pytest.mark.parametrize("method, names", METHODS)
def test_method_rejects_none_and_wrong_types(adapter, method, names):
    for name in names:
        for wrong in (None, object(), b"bytes", 1.5):
            if wrong is None and name in MAY_BE_NONE | MAY_BE_NONE_IN.get(method, set()):
                continue
            given = {**arguments(names), name: wrong}
            with pytest.raises(SchemaError):
                getattr(adapter, method)(**given)
    stored = [
        name
        for name in adapter._db.list_collections()
        if name != "security" and len(adapter._db[name])
    ]
    assert stored == []
