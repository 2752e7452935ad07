"""A site in mid-operation: objects of every stored type, with values that add_* would reset."""

from datetime import UTC, datetime, timedelta

from velocity import colonyos as c
from velocity.py.colonyos.serialization.json_time import unix_nanoseconds

COLONY = "lab:Ångström"
WORKER = "a:b \"c\" 'd' \\ {,} %s \N{ROCKET}"
LONG = "né" * 300
START = datetime(2024, 3, 31, 0, 59, 58, 123456, UTC)
WORKFLOW = c.WorkflowSpec(
    COLONY, [c.FunctionSpec("only", "f", conditions=c.Conditions(COLONY, executortype="other"))]
).to_json()
# The ids of the waiting processes that WORKER can run, in queue order.
QUEUE = ["urgent", "retried", "named", "tie-1", "tie-2", "lowly"]


def at(seconds):
    return START + timedelta(seconds=seconds)


def process(id, second, priority=0, conditions=None, spec=None, **fields):
    """A process in the form in which the adapter returns it."""
    sizes = {"cpu": "0m", "mem": "0Mi", "storage": "0Mi", "gpu": c.GPU(mem="0Mi")}
    needs = c.Conditions(COLONY, **{"executortype": "cli", **sizes, **(conditions or {})})
    made = c.FunctionSpec(funcname="echo", priority=priority, conditions=needs, **spec or {})
    # The nanoseconds, which submissiontime lacks, cannot be derived.
    order = unix_nanoseconds(at(second)) + 789 - priority * 86_400 * 10**9
    return c.Process(id, prioritytime=order, submissiontime=at(second), spec=made, **fields)


def _assigned(state, second, **fields):
    started = {"isassigned": True, "assignedexecutorid": "worker-id", "starttime": at(second)}
    return {"state": state, **started, **fields}


def _attribute(target, state, kind, key, value, graph=""):
    made = c.Attribute.create(target, COLONY, graph, kind, key, value)
    made.state = state
    return made


def _elaborate():
    needs = {
        "executornames": [WORKER, "NULL", ""],
        "locationname": "Luleå",
        "dependencies": ["x", "y"],
        "nodes": 2,
        "cpu": "1500m",
        "processes": 6,
        "processespernode": 3,
        "mem": "2048Mi",
        "storage": "7Mi",
        "gpu": c.GPU("h100", "81920Mi", 4),
        "walltime": 2**40,
    }
    spec = {
        "nodename": LONG,
        "args": [10**40, -(2**63) - 1, 1e300, "\0\ud800", None, [[{}]]],
        "kwargs": {"$set": {"a.b": True}, "": "ü"},
        "maxwaittime": 7,
        "maxexectime": 8,
        "maxretries": 9,
        "label": WORKER,
        "fs": c.Filesystem("/cfs", [c.SnapshotMount("s", "/l", "/d", True)], [c.SyncDirMount("/")]),
        "env": {"HOME": "/hem/å"},
        "channels": ["chat", "a,b"],
    }
    return process(
        "done",
        1,
        3,
        needs,
        spec,
        **_assigned(c.SUCCESS, 20, endtime=at(50), waitdeadline=at(8), execdeadline=at(28)),
        initiatorid="ada-id",
        initiatorname="ada",
        retries=1,
        input=[1, "two"],
        output=[{"sum": 2**64}],
        attributes=[
            _attribute("done", c.SUCCESS, c.ENV, "HOME", "/hem/å"),
            _attribute("done", c.RUNNING, c.OUT, "result", LONG),
        ],
    )


def processes():
    """In the order of submission."""
    limited = {"maxexectime": 100, "maxretries": 2}
    return [
        process("lowly", 0, -1),
        _elaborate(),
        process("done-earlier", 2, **_assigned(c.SUCCESS, 21, endtime=at(40))),
        process("failed", 3, **_assigned(c.FAILED, 22, endtime=at(41), errors=['a "b"', "{}"])),
        process("cancelled", 4, state=c.CANCELLED, endtime=at(42)),
        process("retried", 5, retries=2, starttime=at(23), endtime=at(24)),
        process(
            "overdue", 6, spec=limited, **_assigned(c.RUNNING, 30, execdeadline=at(131), retries=1)
        ),
        process(
            "parent",
            7,
            spec={"env": {"A": "1"}},
            **_assigned(c.RUNNING, 25, processgraphid="graph", children=["child"]),
            attributes=[_attribute("parent", c.RUNNING, c.ENV, "A", "1", "graph")],
        ),
        process("child", 8, waitforparents=True, parents=["parent"], processgraphid="graph"),
        process("named", 9, conditions={"executornames": [WORKER], "locationname": "LULEÅ"}),
        process("tie-1", 10),
        process("tie-2", 10),
        process("urgent", 11, 1),
        process(
            "impatient", 12, 0, {"executortype": "x"}, {"maxwaittime": 5}, waitdeadline=at(1000)
        ),
    ]


def _executors():
    machine = c.Hardware("m", 2, "4000m", 4, "8Gi", "1TB", c.GPU("t4", "16Gi", 1, 2), network=["n"])
    worker = c.Executor(
        *("worker-id", "cli", WORKER, COLONY, c.APPROVED, True, at(-9), at(60), "Luleå"),
        c.Capabilities([machine], [c.Software("python", "language", "3")]),
        c.Allocations({"project": c.Project(1, 2, 3, 4, 5, 2**62)}),
        *("blueprint", 2),
    )
    others = [
        c.Executor(f"id-{state}", "cli", f"in-{state}", COLONY, state, commissiontime=at(state))
        for state in (c.PENDING, c.REJECTED, c.UNREGISTERED)
    ]
    return [worker, *others]


def _content():
    stored = c.S3Object("s3", 9000, True, "access", "secret", "north", "key", "aes", "object", "b")
    ref = c.Reference("s3", stored)
    return [
        c.Log("done", COLONY, WORKER, "first\n\ttö", 2**62),
        c.Log("done", COLONY, WORKER, "second", 2**62),
        c.Log("", COLONY, WORKER, "of the executor", 2**62 + 1),
        c.File("old", COLONY, "/data", "a:b", 2**40, 7, "sum-1", "SHA256", ref, at(3)),
        c.File("new", COLONY, "/data", "a:b", 1, 41, "sum-2", "SHA256", ref, at(2)),
        c.Snapshot("snapshot", COLONY, "/data", "before:after", ["old"], at(4)),
    ]


def _blueprints():
    definition = c.BlueprintDefinition.create("d", "g", "v1", "Lamp", "lamps", "Cluster", "e", "f")
    definition.blueprintdefinitionid = "definition"
    definition.metadata = c.BlueprintMetadata("d", COLONY, createdAt=at(1), updatedAt=at(2))
    metadata = c.BlueprintMetadata("desk", COLONY, "Luleå", {"a": "b"}, {}, 2, at(3), at(4))
    of = ("blueprint", "Lamp", COLONY, "desk")
    return [
        definition,
        c.Blueprint("blueprint", "Lamp", metadata, {"level": 10**30}, {"on": True}),
        c.BlueprintHistory("h-1", *of, 1, {"level": 1}, {}, at(3), "ada-id", "create"),
        c.BlueprintHistory("h-2", *of, 2, {"level": 10**30}, {"on": False}, at(4), "id", "update"),
    ]


def site():
    """Every object, grouped by type in the order in which `stored` returns them."""
    ada = ("ada-id", "ada", COLONY)
    argument = c.FunctionArg("text", "string", "what to say", True, ["a"])
    statistics = (12, 0.1, 0.2, 0.3, 0.4, 0.5, 1 / 3)
    return [
        c.Colony("colony-id", COLONY),
        c.Colony("another-id", LONG),
        c.User(COLONY, "zoe-id", LONG, "", ""),
        c.User(COLONY, "ada-id", "ada:", "ada@example.com", "+46"),
        c.Location("location-id", "Luleå", COLONY, "north", 22.15, -65.58),
        *_executors(),
        c.Function("function", WORKER, "cli", COLONY, "echo", "d", [argument], *statistics, "L"),
        c.ProcessGraph("ended", *ada, ["removed"], c.FAILED, at(1), at(2), at(3)),
        c.ProcessGraph("graph", *ada, ["parent"], c.RUNNING, at(7), at(25)),
        *processes(),
        c.Generator("generator", *ada, "g:1", WORKFLOW, 2, -1, at(5), at(6)),
        *(c.GeneratorArg(id, "generator", COLONY, f"å {id}") for id in "zam"),
        c.Cron("cron", *ada, "c", "", 60, True, at(70), at(10), WORKFLOW, "ended", True),
        c.Cron("another", *ada, "d", "0 0 * * * *", -1, nextrun=at(9000), workflowspec=WORKFLOW),
        *_content(),
        *_blueprints(),
    ]


def stored(adapter):
    """Read the objects of `site` back through the adapter's getters."""
    return [
        *adapter.get_colonies(),
        *adapter.get_users(),
        *adapter.get_locations_by_colony_name(COLONY),
        *adapter.get_executors_by_colony_name(COLONY),
        *adapter.get_functions(COLONY),
        *adapter.get_process_graphs(COLONY),
        *reversed(adapter.get_processes()),
        *adapter.get_generators(COLONY),
        *adapter.get_generator_args("generator", 100),
        *adapter.get_crons(COLONY),
        *adapter.get_logs_by_executor(WORKER, 100),
        *adapter.get_files(COLONY),
        *adapter.get_snapshots(COLONY),
        *adapter.get_blueprint_definitions(),
        *adapter.get_blueprints(),
        *reversed(adapter.get_blueprint_history("blueprint", 0)),
    ]


def drain(adapter):
    """Assign processes to WORKER until there is none, and return their ids."""
    assign = (COLONY, "worker-id", WORKER, "cli", "luleå")
    return [each.processid for each in iter(lambda: adapter.select_and_assign(*assign), None)]
