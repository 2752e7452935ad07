"""ColonyOS: logs, file revisions, snapshots, blueprints, retention, the server id and JSON."""

import time
from datetime import UTC, datetime

import velocity
from velocity import Config, NotFoundError
from velocity.py import colonyos
from velocity.py.colonyos import (
    ERR,
    NOTSET,
    PRIORITY_MAX,
    PRIORITY_MIN,
    Blueprint,
    BlueprintDefinition,
    BlueprintDefinitionNames,
    BlueprintDefinitionSpec,
    BlueprintHistory,
    BlueprintMetadata,
    Colony,
    ColonyOSAdapter,
    ConflictResolution,
    File,
    FileData,
    Filesystem,
    FunctionSpec,
    HandlerSpec,
    Label,
    Log,
    OnClose,
    OnStart,
    Reference,
    S3Object,
    SchemaProperty,
    Snapshot,
    SnapshotMount,
    Statistics,
    SyncDirMount,
    ValidationSchema,
)

assert (NOTSET, PRIORITY_MIN, PRIORITY_MAX, ERR) == (-1, -50_000, 50_000, 2)
db = ColonyOSAdapter(Config(storage_mode="memory-only"))
db.add_colony(Colony(name="dev"))
now = time.time_ns()
for n in range(4):
    db.add_log(
        process_id="p",
        colony_name="dev",
        executor_name="one",
        timestamp=now + n,
        msg=f"line {n}",
        added=None,
    )
lines = [
    Log(processid="p", colonyname="dev", executorname="one", message=f"line {n}", timestamp=now + n)
    for n in range(4)
]
assert (
    db.get_logs_by_process_id(process_id="p", limit=9)
    == db.get_logs_by_executor(executor_name="one", limit=9)
    == lines
)
assert (
    db.get_logs_by_process_id_since(process_id="p", limit=9, since=now + 1)
    == db.get_logs_by_executor_since(executor_name="one", limit=9, since=now + 1)
    == lines[2:]
)
assert (
    db.get_logs_by_process_id_latest(process_id="p", limit=1)
    == db.get_logs_by_executor_latest(executor_name="one", limit=1)
    == lines[3:]
)
assert (
    db.search_logs(colony_name="dev", text="ine 2", days=1, count=5) == lines[2:3]
    and db.count_logs(colony_name="dev") == 4
)
db.remove_logs_by_process_id(process_id="p")
db.remove_logs_by_colony_name(colony_name="dev")
db.remove_all_logs()

s3 = S3Object(
    server="s",
    port=443,
    tls=True,
    accesskey="a",
    secretkey="b",
    region="r",
    encryptionkey="k",
    encryptionalg="g",
    object="o",
    bucket="u",
)
for n, (label, name) in enumerate([("/a", "x"), ("/a", "x"), ("/a/b", "y"), ("/c", "x")]):
    db.add_file(
        file=File(
            fileid=f"f{n}",
            colonyname="dev",
            label=label,
            name=name,
            size=n,
            checksum="c",
            checksumalg="SHA256",
            ref=Reference(protocol="s3", s3object=s3),
        )
    )
newest = db.get_latest_file_by_name(colony_name="dev", label="/a", name="x")[0]
assert (
    newest == db.get_file_by_id(colony_name="dev", file_id="f1")
    and newest.ref.s3object == s3
    and newest.added.year > 2000
)
revisions = db.get_file_by_name(colony_name="dev", label="/a", name="x")
assert [file.fileid for file in revisions] == ["f1", "f0"] and revisions[0].sequencenr > revisions[
    1
].sequencenr
assert (
    len(db.get_files(colony_name="dev"))
    == len(db.get_files_by_colony_name(colony_name="dev"))
    == db.count_files(colony_name="dev")
    == db.count_files_by_colony_name(colony_name="dev")
    == 4
)
assert (
    len(db.get_files_by_label(colony_name="dev", label="/a"))
    == db.count_files_with_label(colony_name="dev", label="/a")
    == 2
)
assert len(db.get_files_by_name(colony_name="dev", name="x")) == 3 and db.get_filenames_by_label(
    colony_name="dev", label="/a"
) == ["x"]
assert db.get_file_data_by_label(colony_name="dev", label="/a") == [
    FileData(name="x", checksum="c", size=1, s3filename="o")
]
assert db.get_file_labels(colony_name="dev") == [
    Label(name="/a", files=2),
    Label("/a/b", 1),
    Label("/c", 1),
]
assert (
    db.get_file_labels_by_name(colony_name="dev", name="/a", exact=True)
    == [Label("/a", 2), Label("/a/b", 1)]
    and db.get_file_label_by_name(colony_name="dev", name="/c").files == 1
)
taken = db.create_snapshot(colony_name="dev", label="/a", name="s1")
assert (
    taken.fileids == ["f1", "f2"]
    and db.get_snapshot_by_id(colony_name="dev", snapshot_id=taken.snapshotid)
    == db.get_snapshot_by_name(colony_name="dev", name="s1")
    == taken
)
db.add_snapshot(
    snapshot=Snapshot(snapshotid="s", colonyname="dev", label="/c", name="s2", fileids=["f3"])
)
assert [each.name for each in db.get_snapshots_by_colony_name(colony_name="dev")] == [
    "s2",
    "s1",
] and len(db.get_snapshots(colony_name="dev")) == db.count_snapshots_by_colony_name(
    colony_name="dev"
) == 2
db.remove_snapshot_by_id(colony_name="dev", snapshot_id="s")
db.remove_snapshot_by_name(colony_name="dev", name="s1")
db.remove_snapshots_by_colony_name(colony_name="dev")
db.remove_all_snapshots_by_colony_name(colony_name="dev")
db.remove_file_by_id(colony_name="dev", file_id="f0")
db.remove_file_by_name(colony_name="dev", label="/a", name="x")
db.remove_files_by_label(colony_name="dev", label="/a/b")
db.remove_files_by_name(colony_name="dev", name="x")
db.remove_files_by_colony_name(colony_name="dev")
assert db.count_files("dev") == 0

kind = BlueprintDefinition.create(
    name="things",
    group="g",
    version="v1",
    kind="Thing",
    plural="things",
    scope="Namespaced",
    executortype="python",
    functionname="f",
)
kind.metadata.colonyname = "dev"
checks = ValidationSchema(
    type="object",
    properties={
        "n": SchemaProperty(
            type="int",
            description="d",
            enum=[1],
            default=1,
            properties={},
            items=SchemaProperty("int"),
        )
    },
    required=["n"],
)
names = BlueprintDefinitionNames(
    kind="Thing", listKind="ThingList", singular="thing", plural="things", shortNames=["t"]
)
kind.spec = BlueprintDefinitionSpec(
    group="g",
    version="v2",
    names=names,
    scope="Namespaced",
    schema=checks,
    handler=HandlerSpec(executorType="python", functionName="f", reconcileInterval=5),
)
db.add_blueprint_definition(sd=kind)
db.update_blueprint_definition(sd=kind)
id = kind.blueprintdefinitionid
assert (
    db.get_blueprint_definition_by_id(id=id)
    == db.get_blueprint_definition_by_name(namespace="dev", name="things")
    == db.get_blueprint_definition_by_kind(kind="Thing")
    == kind
)
assert (
    len(db.get_blueprint_definitions())
    == len(db.get_blueprint_definitions_by_namespace(namespace="dev"))
    == len(db.get_blueprint_definitions_by_group(group="g"))
    == db.count_blueprint_definitions()
    == 1
)
thing = Blueprint.create(kind="Thing", name="one", namespace="dev")
thing.metadata.locationname = "Oslo"
thing.set_spec(key="n", value=[1, 2**70])
thing.set_status(key="ok", value=True)
assert isinstance(thing.metadata, BlueprintMetadata) and thing.metadata.generation == 2
db.add_blueprint(blueprint=thing)
db.update_blueprint(blueprint=thing)
db.update_blueprint_status(id=thing.blueprintid, status={"ok": False})
assert (
    db.get_blueprint_by_id(id=thing.blueprintid).status
    == db.get_blueprint_by_name(namespace="dev", name="one").status
    == {"ok": False}
)
assert (
    len(db.get_blueprints())
    == len(db.get_blueprints_by_namespace(namespace="dev"))
    == len(db.get_blueprints_by_kind(kind="Thing"))
    == 1
)
assert (
    len(db.get_blueprints_by_namespace_and_kind(namespace="dev", kind="Thing"))
    == len(
        db.get_blueprints_by_namespace_kind_and_location(
            namespace="dev", kind="Thing", location_name="oslo"
        )
    )
    == 1
)
assert db.count_blueprints() == db.count_blueprints_by_namespace(namespace="dev") == 1
db.add_blueprint_history(
    history=BlueprintHistory.create(blueprint=thing, changedby="ann", changetype="create")
)
[entry] = db.get_blueprint_history(blueprint_id=thing.blueprintid, limit=0)
assert (
    entry == db.get_blueprint_history_by_generation(blueprint_id=thing.blueprintid, generation=2)
    and entry.changedby == "ann"
)
db.remove_blueprint_history(blueprint_id=thing.blueprintid)
db.remove_blueprint_by_name(namespace="dev", name="one")
db.remove_blueprint_by_id(id=thing.blueprintid)
db.remove_blueprints_by_namespace(namespace="dev")
db.remove_blueprint_definition_by_name(namespace="dev", name="things")
db.remove_blueprint_definition_by_id(id=id)

db.set_server_id(old_server_id="", new_server_id="one")
db.set_server_id("one", "two")
assert db.get_server_id() == "two"
db.lock(timeout=1)
db.unlock()
db.apply_retention_policy(retention_period=0)
db.drop()
try:
    db.get_server_id()
except NotFoundError:
    db.close()

mount = Filesystem(
    mount="/m",
    snapshots=[
        SnapshotMount(snapshotid="s", label="l", dir="d", keepfiles=True, keepsnapshot=True)
    ],
    dirs=[
        SyncDirMount(
            label="l",
            dir="d",
            keepfiles=True,
            onconflicts=ConflictResolution(
                onstart=OnStart(keeplocal=True), onclose=OnClose(keeplocal=True)
            ),
        )
    ],
)
spec = FunctionSpec(
    funcname="f",
    args=[1, {"a": [None]}],
    kwargs={"k": 2**80},
    maxwaittime=1,
    maxexectime=2,
    maxretries=3,
    label="l",
    fs=mount,
    env={"E": "1"},
    channels=["c"],
)
assert FunctionSpec.from_json(spec.to_json()) == spec
for name in colonyos.__all__:  # every type converts to and from JSON
    kind = getattr(colonyos, name)
    if hasattr(kind, "from_json"):
        assert kind.from_json(kind().to_json()) == kind() == kind.from_dict(kind().to_dict()), name
assert (
    Statistics(colonies=1).to_dict()["colonies"] == 1
    and Log.from_json('{"message": "m", "unknown": 1}').message == "m"
)
try:
    Log.from_json('{"timestamp": "soon"}')
except velocity.SchemaError as error:
    assert "Log" in str(error) and "timestamp" in str(error)
assert datetime(1, 1, 1, tzinfo=UTC) == colonyos.ZERO_TIME
