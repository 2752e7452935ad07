"""ColonyOSAdapter, which combines the method groups of the ColonyOS database interface."""

from collections.abc import Mapping

from velocity.py.api.database import VelocityDB
from velocity.py.colonyos.admin.loading import Loading
from velocity.py.colonyos.admin.resumption import Resumption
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
from velocity.py.colonyos.blueprints.steps import BlueprintSteps
from velocity.py.colonyos.content.file_labels import FileLabels
from velocity.py.colonyos.content.files import Files
from velocity.py.colonyos.content.logs import Logs
from velocity.py.colonyos.content.snapshots import Snapshots
from velocity.py.colonyos.identity.colonies import Colonies
from velocity.py.colonyos.identity.executors import Executors
from velocity.py.colonyos.identity.functions import Functions
from velocity.py.colonyos.identity.liveness import Liveness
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
from velocity.py.colonyos.workflows.submission import Submission
from velocity.py.config.settings import Config
from velocity.py.records.enums import Consistency


class ColonyOSAdapter(
    Users,
    Colonies,
    Locations,
    Executors,
    Liveness,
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
    BlueprintSteps,
    Retention,
    Resumption,
    ProcessFinders,
    ProcessLifecycle,
    ProcessRemoval,
    ProcessCounts,
    Assignment,
    ProcessGraphs,
    ProcessGraphCounts,
    GraphDrawings,
    Submission,
    Children,
    Pauses,
    Timeouts,
    Security,
    Loading,
):
    """The ColonyOS database interface, implemented on VelocityDB.

    The adapter is a context manager and is thread-safe. Each method is atomic unless it says
    otherwise, except that a large removal runs in batches; see `resume_operations`.

    Lists are in insertion order unless another order is given. Changing or removing an
    object that does not exist does nothing, unless the method raises `NotFoundError`. An `add_*`
    method replaces an empty id with a new one, and sets it on the object that you pass.

    All errors are subclasses of `VelocityError`. Any method can raise `SchemaError` for an invalid
    argument, `QueryError` for a negative `count` or `limit`, and `DatabaseClosedError` after
    `close()`.

    Args:
        config: The configuration of a database to open, or an open `VelocityDB`, which `close()`
            leaves open.
        consistency: Consistency levels by collection name, to override the defaults. A level
            applies only when its collection is created.
        defer_heartbeats: If True, `assign_process` keeps heartbeats in memory until you call
            `write_heartbeats`. By default it writes each executor's at most once per second.

    Raises:
        ConfigError: If `consistency` contains an unknown collection or level.
    """

    # Repeated here because the API reference does not find an inherited signature.
    def __init__(
        self,
        config: Config | VelocityDB,
        *,
        consistency: Mapping[str, Consistency | str] | None = None,
        defer_heartbeats: bool = False,
    ) -> None:
        super().__init__(config, consistency=consistency, defer_heartbeats=defer_heartbeats)
        self._resume_after_restart()
