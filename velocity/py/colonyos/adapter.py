"""ColonyOSAdapter: the groups of ColonyOS's database interface in one class."""

from __future__ import annotations

from velocity.py.colonyos.admin.retention import Retention
from velocity.py.colonyos.admin.security import Security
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
from velocity.py.colonyos.identity.colonies import Colonies
from velocity.py.colonyos.identity.executors import Executors
from velocity.py.colonyos.identity.functions import Functions
from velocity.py.colonyos.identity.locations import Locations
from velocity.py.colonyos.identity.users import Users
from velocity.py.colonyos.processes.attributes import Attributes
from velocity.py.colonyos.processes.counts import ProcessCounts
from velocity.py.colonyos.processes.finders import ProcessFinders
from velocity.py.colonyos.processes.lifecycle import ProcessLifecycle
from velocity.py.colonyos.processes.removal import ProcessRemoval
from velocity.py.colonyos.scheduling.assignment import Assignment
from velocity.py.colonyos.scheduling.pauses import Pauses
from velocity.py.colonyos.scheduling.timeouts import Timeouts
from velocity.py.colonyos.workflows.children import Children
from velocity.py.colonyos.workflows.graph_counts import ProcessGraphCounts
from velocity.py.colonyos.workflows.graph_drawing import GraphDrawings
from velocity.py.colonyos.workflows.graphs import ProcessGraphs


class ColonyOSAdapter(
    Users,
    Colonies,
    Locations,
    Executors,
    Functions,
    Attributes,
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
    ProcessFinders,
    ProcessLifecycle,
    ProcessRemoval,
    ProcessCounts,
    Assignment,
    ProcessGraphs,
    ProcessGraphCounts,
    GraphDrawings,
    Children,
    Pauses,
    Timeouts,
    Security,
):
    """ColonyOS's database interface on VelocityDB.

    Takes a Config, or an open VelocityDB, which close() leaves open; a context manager. Any thread
    may call any method; each is one atomic step. A method raises only VelocityErrors: SchemaError
    for an argument of the wrong type, DatabaseClosedError after close(), and those that its
    docstring names.
    """
