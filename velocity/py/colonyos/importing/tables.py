"""The tables of ColonyOS 1.9.12: their columns, their order and where their rows are stored."""

from collections.abc import Callable
from dataclasses import dataclass
from typing import Any

from velocity.py.colonyos.importing import objects

# The types of columns. LOCAL_TIME is a timestamp without a zone, in the zone of the Go server.
TEXT, TEXTS, INT, FLOAT, BOOL = "text", "text[]", "bigint", "float8", "boolean"
TIME, LOCAL_TIME = "timestamptz", "timestamp"

PREFIX = "prod_"
SERVER, FILE_SEQUENCE = "server", "file_seq"
UNUSED = ("nodes",)  # tables that the Go server creates, but never reads or writes
# For tables without a time. This is the order in which the Go server returns their rows.
PHYSICAL = ("ctid",)


@dataclass(frozen=True)
class Table:
    """A table whose rows become objects.

    Attributes:
        name: The name without the prefix.
        convert: Returns the object for a row.
        key: The columns that identify a row in messages.
        columns: The names of the columns to read, separated by spaces, by type.
        order: The columns that give the insertion order.
        recent: The columns that earlier versions of ColonyOS lack.
        unused: The columns that the Go server ignores, or that repeat a part of another.
        optional: Whether earlier versions of ColonyOS lack the table.
    """

    name: str
    convert: Callable[[Any], Any]
    key: str
    columns: dict[str, str]
    order: tuple[str, ...] = PHYSICAL
    recent: str = ""
    unused: str = ""
    optional: bool = False

    @property
    def collection(self) -> str:
        """The adapter's collection for the rows."""
        return self.name.replace("_", "")

    @property
    def types(self) -> dict[str, str]:
        """The type of each column to read."""
        return {name: type for type, names in self.columns.items() for name in names.split()}


PROCESSES = Table(
    "processes",
    objects.process,
    "process_id",
    {
        TEXT: "process_id target_colony_name assigned_executor_id executor_type nodename funcname "
        "args kwargs processgraph_id input output label fs gpuname gpucount initiator_id "
        "initiator_name location_name",
        TEXTS: "target_executor_names errors dependencies parents children channels",
        INT: "state max_wait_time max_exec_time retries max_retries priority prioritytime nodes "
        "cpu processes processes_per_node memory storage gpumem walltime",
        BOOL: "is_assigned wait_for_parents",
        TIME: "submission_time start_time end_time wait_deadline exec_deadline",
    },
    order=("submission_time", "process_id"),
    recent="channels location_name",
    unused="blueprint",
)

TABLES = (
    Table("colonies", objects.colony, "name", {TEXT: "name colony_id"}),
    Table("users", objects.user, "name", {TEXT: "name user_id colony_name email phone"}),
    Table(
        "locations",
        objects.location,
        "name",
        {TEXT: "name location_id colony_name description", FLOAT: "long lat"},
        optional=True,
    ),
    Table(
        "executors",
        objects.executor,
        "name",
        {
            TEXT: "name executor_type executor_id colony_name hardware software allocations "
            "blueprint_id location_name",
            INT: "state blueprint_gen",
            BOOL: "require_func_reg",
            TIME: "commissiontime lastheardfrom",
        },
        order=("commissiontime", "name"),
        recent="hardware software blueprint_id blueprint_gen location_name",
        unused="long lat locname locdesc node_id",
    ),
    Table(
        "functions",
        objects.function,
        "function_id",
        {
            TEXT: "function_id executor_name executor_type colony_name funcname description args "
            "location_name",
            INT: "counter",
            FLOAT: "minwaittime maxwaittime minexectime maxexectime avgwaittime avgexectime",
        },
        recent="description args location_name",
    ),
    Table(
        "processgraphs",
        objects.graph,
        "processgraph_id",
        {
            TEXT: "processgraph_id target_colony_name initiator_id initiator_name",
            TEXTS: "roots",
            INT: "state",
            TIME: "submission_time start_time end_time",
        },
        order=("submission_time", "processgraph_id"),
    ),
    PROCESSES,
    Table(
        "attributes",
        objects.attribute,
        "attribute_id",
        {
            TEXT: "attribute_id key value target_id target_colony_name processgraph_id",
            INT: "attribute_type state",
            TIME: "added",
        },
        order=("added", *PHYSICAL),
    ),
    Table(
        "generators",
        objects.generator,
        "generator_id",
        {
            TEXT: "generator_id colony_name name workflow_spec initiator_id initiator_name",
            INT: "trigger timeout",
            TIME: "lastrun firstpack",
        },
    ),
    Table(
        "generatorargs",
        objects.generator_arg,
        "generatorarg_id",
        {TEXT: "generatorarg_id generator_id colony_name arg"},
    ),
    Table(
        "crons",
        objects.cron,
        "cron_id",
        {
            TEXT: "cron_id colony_name name cron_expr workflow_spec prev_processgraph_id "
            "initiator_id initiator_name",
            INT: "interval",
            BOOL: "random wait_for_prev_processgraph",
            TIME: "next_run last_run",
        },
    ),
    Table(
        "logs",
        objects.log,
        "process_id executor_name ts",
        {TEXT: "process_id colony_name executor_name msg", INT: "ts", TIME: "added"},
        order=("added", "ts"),  # compressed chunks of TimescaleDB have no ctid
    ),
    Table(
        "files",
        objects.file,
        "file_id",
        {
            TEXT: "file_id colony_name label name checksum checksum_alg protocol s3_server "
            "s3_accesskey s3_secretkey s3_region s3_enckey s3_encalg s3_obj s3_bucket",
            INT: "size seqnr s3_port",
            BOOL: "s3_tls",
            TIME: "added",
        },
        order=("seqnr",),
    ),
    Table(
        "snapshots",
        objects.snapshot,
        "snapshot_id",
        {TEXT: "snapshot_id colony_name label name", TEXTS: "file_ids", TIME: "added"},
        order=("added", "snapshot_id"),
    ),
    Table(
        "blueprintdefinitions",
        objects.definition,
        "id",
        {TEXT: "id data"},
        unused="colony_name name api_group version kind",
        optional=True,
    ),
    Table(
        "blueprints",
        objects.blueprint,
        "id",
        {TEXT: "id data"},
        unused="colony_name name kind",
        optional=True,
    ),
    Table(
        "blueprint_history",
        objects.history,
        "id",
        {
            TEXT: "id blueprint_id kind namespace name spec status changed_by change_type",
            INT: "generation",
            LOCAL_TIME: "timestamp",
        },
        order=("timestamp", "generation"),
        optional=True,
    ),
)
