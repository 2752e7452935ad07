"""The adapter's collections: their purposes, schemas, indexes and consistency levels.

Fields that queries use have ColonyOS's JSON keys. Values that are only read as a whole (a process's
input, a blueprint) are JSON strings, which preserves arbitrary keys and integers of any size.
`sequence` is the insertion order; see sequence.py.

Each collection has the weakest level that its purpose allows. Data that decides who runs what is
strong, so that all nodes of a cluster decide alike. Data that is only read later may lag.

On a sharded database, only the collections that grow with the work's output are spread. Claims and
unique names cost much less on one shard.
"""

from dataclasses import dataclass
from typing import Any

from velocity.py.colonyos.constants import ZERO_TIME
from velocity.py.records.enums import Consistency
from velocity.py.schema.definition import Schema
from velocity.py.schema.field_type import FieldType

INT, FLOAT, BOOL, TIME = FieldType.INT, FieldType.FLOAT, FieldType.BOOL, FieldType.TIME
STRING, ARRAY, OBJECT = FieldType.STRING, FieldType.ARRAY, FieldType.OBJECT


@dataclass(frozen=True)
class Index:
    """An index. `where` is the filter of a partial index."""

    name: str
    fields: tuple[str, ...]
    unique: bool = False
    where: dict[str, Any] | None = None


@dataclass(frozen=True)
class Layout:
    """The definition of a collection. `purpose` appears in the manual."""

    purpose: str
    level: Consistency
    fields: dict[str, FieldType]  # all of them are required
    indexes: tuple[Index, ...] = ()
    optional: tuple[str, ...] = ()  # of the fields, those that may be None or missing
    shard: bool = False

    def schema(self, name: str) -> Schema:
        """The schema, which every write is checked against."""
        schema = Schema(name)
        for field, type in self.fields.items():
            schema.add_field(field, type, required=field not in self.optional)
        return schema


def _named(name: str, id: str) -> tuple[Index, ...]:
    """Return the indexes of records that have an id and a name that is unique in their colony."""
    return (
        Index("name", ("colonyname", name), unique=True),
        Index("id", (id, "sequence")),
        Index("colony", ("colonyname", "sequence")),
    )


# Processes that can be assigned. Assignment removes a process from this index.
CLAIMABLE = {"state": 0, "isassigned": False, "waitforparents": False}
# Processes with a waiting limit. Running ones may wait again and stay in the index, so that a claim
# need not update it.
MAY_WAIT_FOR_A_TIME = {"state": {"$lte": 1}, "maxwaittime": {"$gt": 0}}
# Running processes whose deadline is starttime, which a claim sets, plus maxexectime.
RUNS_FOR_A_TIME = {"state": 1, "execdeadlineset": False, "maxexectime": {"$gt": 0}}
# Running processes with a stored deadline, which are rare.
RUNS_TO_A_DEADLINE = {"state": 1, "execdeadline": {"$gt": ZERO_TIME}}
# The processes that the counters of workflows count; see workflows/counters.py.
UNFINISHED_IN_GRAPHS = {"processgraphid": {"$gt": ""}, "state": {"$lte": 1}}
RESOLVED = "resolved"  # a field of graphs; see processes/unresolved.py

# The levels of a served site. Its clients may use any node, and expect to read their own writes.
SITE_LEVELS = {"logs": Consistency.STRONG, "blueprinthistory": Consistency.STRONG}

LAYOUTS: dict[str, Layout] = {
    "colonies": Layout(
        "Colonies",
        Consistency.STRONG,
        {"colonyid": STRING, "name": STRING, "sequence": INT},
        (
            Index("name", ("name",), unique=True),
            Index("id", ("colonyid", "sequence")),
            Index("order", ("sequence",)),
        ),
    ),
    "users": Layout(
        "Users",
        Consistency.STRONG,
        {
            "colonyname": STRING,
            "userid": STRING,
            "name": STRING,
            "email": STRING,
            "phone": STRING,
            "sequence": INT,
        },
        _named("name", "userid"),
    ),
    "executors": Layout(
        "Executors and capabilities",
        Consistency.STRONG,
        {
            "executorid": STRING,
            "executortype": STRING,
            "executorname": STRING,
            "colonyname": STRING,
            "state": INT,
            "requirefuncreg": BOOL,
            "commissiontime": TIME,
            "lastheardfromtime": TIME,
            "locationname": STRING,
            "capabilities": STRING,
            "allocations": STRING,
            "blueprintid": STRING,
            "blueprintgen": INT,
            "sequence": INT,
        },
        (
            *_named("executorname", "executorid"),
            Index("state", ("state", "colonyname")),
            Index("blueprint", ("blueprintid", "sequence"), where={"blueprintid": {"$gt": ""}}),
        ),
    ),
    "locations": Layout(
        "Executor locations",
        Consistency.STRONG,
        {
            "locationid": STRING,
            "name": STRING,
            "colonyname": STRING,
            "description": STRING,
            "long": FLOAT,
            "lat": FLOAT,
            "sequence": INT,
        },
        _named("name", "locationid"),
    ),
    "functions": Layout(
        "Functions and statistics",
        Consistency.STRONG,
        {
            "executorname": STRING,
            "executortype": STRING,
            "colonyname": STRING,
            "funcname": STRING,
            "description": STRING,
            "args": STRING,
            "counter": INT,
            "minwaittime": FLOAT,
            "maxwaittime": FLOAT,
            "minexectime": FLOAT,
            "maxexectime": FLOAT,
            "avgwaittime": FLOAT,
            "avgexectime": FLOAT,
            "locationname": STRING,
            "sequence": INT,
        },
        (
            Index("executor", ("colonyname", "executorname", "sequence")),
            Index("colony", ("colonyname", "sequence")),
        ),
    ),
    "processes": Layout(
        "Queue, assignments, results",
        Consistency.STRONG,
        {
            "colonyname": STRING,
            "state": INT,
            "isassigned": BOOL,
            "assignedexecutorid": STRING,
            "waitforparents": BOOL,
            "executortype": STRING,
            "executornames": ARRAY,
            "locationname": STRING,
            "cpu": INT,
            "mem": INT,
            "storage": INT,
            "nodes": INT,
            "processes": INT,
            "processespernode": INT,
            "prioritytime": INT,
            "label": STRING,
            "initiatorid": STRING,
            "initiatorname": STRING,
            "processgraphid": STRING,
            "submissiontime": TIME,
            "starttime": TIME,
            "endtime": TIME,
            "waitdeadline": TIME,
            "execdeadline": TIME,
            "maxwaittime": INT,
            "maxexectime": INT,
            "maxretries": INT,
            "execdeadlineset": BOOL,
            "retries": INT,
            "countmax": INT,
            "statesequence": INT,
            "sequence": INT,
            "in": STRING,
            "out": STRING,
            "errors": ARRAY,
            "parents": ARRAY,
            "children": ARRAY,
            "spec": OBJECT,
            "conditions": OBJECT,
        },
        (
            Index(
                "queue",
                (
                    "colonyname",
                    "executortype",
                    "executornames",
                    "locationname",
                    "prioritytime",
                    "sequence",
                ),
                where=CLAIMABLE,
            ),
            # `order` is a time or a number, as sort_key() defines, so the schema omits it.
            Index("listing", ("state", "colonyname", "executortype", "order", "sequence")),
            Index(
                "listing_initiator",
                ("state", "colonyname", "initiatorname", "order", "sequence"),
                where={"initiatorname": {"$gt": ""}},
            ),
            Index(
                "listing_label",
                ("state", "colonyname", "label", "order", "sequence"),
                where={"label": {"$gt": ""}},
            ),
            Index("submitted", ("colonyname", "submissiontime", "sequence")),
            Index(
                "unsuccessful",
                ("state", "colonyname", "submissiontime", "sequence"),
                where={"state": {"$gte": 3}},
            ),
            Index(
                "assigned",
                ("assignedexecutorid", "submissiontime", "sequence"),
                where={"assignedexecutorid": {"$gt": ""}},
            ),
            Index("graph", ("processgraphid", "sequence"), where={"processgraphid": {"$gt": ""}}),
            Index(
                "graph_states",
                ("processgraphid", "waitforparents", "state", "sequence"),
                where=UNFINISHED_IN_GRAPHS,
            ),
            Index("unfinished_parents", ("children", "sequence"), where=UNFINISHED_IN_GRAPHS),
            Index("waitdeadline", ("waitdeadline",), where=MAY_WAIT_FOR_A_TIME),
            Index("exectime", ("maxexectime", "starttime"), where=RUNS_FOR_A_TIME),
            Index("execdeadline", ("execdeadline",), where=RUNS_TO_A_DEADLINE),
        ),
        optional=("executornames",),
    ),
    "processgraphs": Layout(
        "Workflows",
        Consistency.STRONG,
        {
            "initiatorid": STRING,
            "initiatorname": STRING,
            "colonyname": STRING,
            "rootprocessids": ARRAY,
            "state": INT,
            "submissiontime": TIME,
            "starttime": TIME,
            "endtime": TIME,
            "sequence": INT,
        },
        (
            Index("listing", ("state", "colonyname", "submissiontime", "sequence")),
            Index("colony", ("colonyname", "sequence")),
        ),
    ),
    "attributes": Layout(
        "Process attributes",
        Consistency.STRONG,
        {
            "targetid": STRING,
            "targetcolonyname": STRING,
            "targetprocessgraphid": STRING,
            "state": INT,
            "attributetype": INT,
            "key": STRING,
            "value": STRING,
            "added": TIME,
            "statesequence": INT,
            "sequence": INT,
        },
        (
            Index("target", ("targetid", "sequence")),
            Index("colony", ("targetcolonyname", "sequence")),
            Index(
                "graph",
                ("targetprocessgraphid", "sequence"),
                where={"targetprocessgraphid": {"$gt": ""}},
            ),
        ),
        shard=True,
    ),
    "generators": Layout(
        "Generators",
        Consistency.STRONG,
        {
            "initiatorid": STRING,
            "initiatorname": STRING,
            "colonyname": STRING,
            "name": STRING,
            "workflowspec": STRING,
            "trigger": INT,
            "timeout": INT,
            "firstpack": TIME,
            "lastrun": TIME,
            "sequence": INT,
        },
        (
            Index("name", ("colonyname", "name"), unique=True),
            Index("colony", ("colonyname", "sequence")),
            Index("initiator", ("colonyname", "initiatorid")),
            Index("order", ("sequence",)),
        ),
    ),
    "generatorargs": Layout(
        "Generator arguments",
        Consistency.STRONG,
        {"generatorid": STRING, "colonyname": STRING, "arg": STRING, "sequence": INT},
        (
            Index("generator", ("generatorid", "sequence")),
            Index("colony", ("colonyname", "sequence")),
        ),
    ),
    "crons": Layout(
        "Scheduled workflows",
        Consistency.STRONG,
        {
            "initiatorid": STRING,
            "initiatorname": STRING,
            "colonyname": STRING,
            "name": STRING,
            "cronexpression": STRING,
            "interval": INT,
            "random": BOOL,
            "nextrun": TIME,
            "lastrun": TIME,
            "workflowspec": STRING,
            "prevprocessgraphid": STRING,
            "waitforprevprocessgraph": BOOL,
            "sequence": INT,
        },
        (
            Index("name", ("colonyname", "name"), unique=True),
            Index("colony", ("colonyname", "sequence")),
            Index("due", ("nextrun",)),
            Index("active", ("suspended", "nextrun")),
            Index("initiator", ("colonyname", "initiatorid")),
            Index("order", ("sequence",)),
        ),
    ),
    "logs": Layout(
        "Log lines",
        Consistency.EVENTUAL,
        {
            "processid": STRING,
            "colonyname": STRING,
            "executorname": STRING,
            "message": STRING,
            "timestamp": INT,
            "added": TIME,
            "sequence": INT,
        },
        (
            Index("process", ("processid", "timestamp", "sequence")),
            Index("executor", ("executorname", "timestamp", "sequence")),
            Index("colony_executor", ("colonyname", "executorname", "timestamp", "sequence")),
            Index("colony", ("colonyname", "added", "sequence")),
        ),
        shard=True,
    ),
    "files": Layout(
        "File metadata",
        Consistency.QUORUM,
        {
            "colonyname": STRING,
            "label": STRING,
            "name": STRING,
            "size": INT,
            "sequencenr": INT,
            "checksum": STRING,
            "checksumalg": STRING,
            "ref": STRING,
            "added": TIME,
        },
        (
            Index("revisions", ("colonyname", "label", "name", "sequencenr")),
            Index("names", ("colonyname", "name", "sequencenr")),
            Index("colony", ("colonyname", "sequencenr")),
        ),
        shard=True,
    ),
    "snapshots": Layout(
        "File snapshots",
        Consistency.QUORUM,
        {
            "colonyname": STRING,
            "label": STRING,
            "name": STRING,
            "fileids": ARRAY,
            "added": TIME,
            "sequence": INT,
        },
        (
            Index("name", ("colonyname", "name"), unique=True),
            Index("newest", ("colonyname", "added", "sequence")),
            Index("colony", ("colonyname", "sequence")),
        ),
    ),
    "blueprints": Layout(
        "Desired states",
        Consistency.STRONG,
        {
            "kind": STRING,
            "namespace": STRING,
            "name": STRING,
            "location": STRING,
            "blueprint": STRING,
            "status": STRING,
            "sequence": INT,
        },
        (
            Index("name", ("namespace", "name"), unique=True),
            Index("kind", ("kind", "namespace", "name")),
            Index("location", ("kind", "namespace", "location", "name")),
        ),
    ),
    "blueprintdefinitions": Layout(
        "Blueprint kinds",
        Consistency.STRONG,
        {
            "namespace": STRING,
            "name": STRING,
            "group": STRING,
            "kind": STRING,
            "definition": STRING,
            "sequence": INT,
        },
        (
            Index("name", ("namespace", "name"), unique=True),
            Index("order", ("name", "sequence")),
            Index("group", ("group", "name", "sequence")),
            Index("kind", ("kind", "sequence")),
        ),
    ),
    "blueprinthistory": Layout(
        "Blueprint versions",
        Consistency.EVENTUAL,
        {
            "blueprintid": STRING,
            "generation": INT,
            "timestamp": TIME,
            "history": STRING,
            "sequence": INT,
        },
        (
            Index("blueprint", ("blueprintid", "timestamp", "sequence")),
            Index("generation", ("blueprintid", "generation", "sequence")),
        ),
    ),
    "security": Layout(
        "Server id, counters",
        Consistency.STRONG,
        {"value": STRING, "count": INT},
        optional=("value", "count"),
    ),
}
