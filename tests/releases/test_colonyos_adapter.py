"""The ColonyOS adapter reads the databases of earlier releases, and continues their work."""

import json
from datetime import UTC, datetime, timedelta

import pytest

import velocity
from support.releases.archives import each_store
from support.releases.manifests import assert_includes
from velocity.colonyos import CANCELLED, SUCCESS, Colony, ColonyOSAdapter, Executor, File, User

pytestmark = pytest.mark.slow

NOON = datetime(2030, 6, 1, 12, 0, tzinfo=UTC)  # when the stored cron "c1" is due
OPS = "ops: é"  # the colony that has the workflows


def open_adapter(path):
    return ColonyOSAdapter(velocity.Config(data_dir=path, storage_mode="persistent"))


def as_json(value):
    return json.loads(json.dumps(value, default=lambda each: each.to_dict()))


def check_assignments(adapter, expected):
    assigned = []
    for name in "e1", "e2", "e0":
        id = adapter.get_executor_by_name("dev", name).executorid
        while process := adapter.assign_process("dev", id, cpu=4000, memory=16 << 30):
            assigned.append([name, process.spec.funcname, process.spec.args])
            if len(assigned) % 2:
                adapter.close_successful(process.processid, process.spec.args)
            else:
                adapter.close_failed(process.processid, ["no"])
    assert as_json(assigned) == expected["given"]


def check_workflows(adapter, expected):
    worker = adapter.get_executor_by_name(OPS, "e9").executorid
    steps = []
    while process := adapter.assign_process(OPS, worker):
        steps.append([process.spec.nodename, process.input])
        adapter.close_successful(process.processid, [process.spec.nodename])
    assert as_json(steps) == expected["steps"]
    assert sorted(graph.state for graph in adapter.get_process_graphs(OPS)) == expected["graphs"]


def check_generators_and_crons(adapter, expected):
    generated = adapter.run_generators(NOON)
    assert [len(graph.processids) for graph in generated] == expected["generators"]
    scheduled = adapter.run_crons(NOON + timedelta(seconds=1))
    assert [len(graph.processids) for graph in scheduled] == expected["crons"]
    assert adapter.get_cron_by_id("c1").nextrun.isoformat() == expected["next cron"]


def check_files_and_logs(adapter, expected):
    adapter.add_file(File("a new one", "dev", "/a", "data.txt"))
    newest = adapter.get_latest_file_by_name("dev", "/a", "data.txt")[0]
    assert [newest.fileid, newest.sequencenr] == expected["newest file"]
    adapter.add_log("p", "dev", "e0", 5, "found")
    assert adapter.count_logs("dev") == expected["logs"]


def check_timeouts(adapter, expected):
    later = datetime.now(UTC) + timedelta(days=3650)
    assert as_json(adapter.handle_timeouts(later)) == expected["timeouts"]
    states = "waiting", "running", "successful", "failed", "cancelled"
    counts = [getattr(adapter, f"count_{state}_processes")() for state in states]
    assert counts == expected["counts"]


def check_duplicates(adapter, expected):
    id = "dev-executor-1".ljust(64, "0")
    executor = Executor(executorid=id, executortype="python", executorname="e1", colonyname="dev")
    calls = (
        lambda: adapter.add_colony(Colony("x", "dev")),
        lambda: adapter.add_user(User("dev", "u9", "ann")),
        lambda: adapter.set_server_id("", "other"),
        lambda: adapter.add_executor(executor),
    )
    errors = []
    for call in calls:
        try:
            call()
        except velocity.VelocityError as error:
            errors.append(type(error).__name__)
    assert errors == expected["refused"]


def check_removal(adapter, expected):
    adapter.remove_colony_by_name(OPS)
    counts = [adapter.count_colonies(), len(adapter.get_process_graphs(OPS)), adapter.count_users()]
    assert counts == expected["left"]


@each_store("colonyos adapter")
def test_colonies_are_intact_and_work_continues(archive):
    path, manifest = archive
    assert velocity.verify(path).ok
    with open_adapter(path) as adapter:
        for (method, *arguments), expected in manifest["colony"]:
            result = getattr(adapter, method)(*arguments)
            assert_includes(as_json(result), expected, f"{method}{arguments}")
    if expected := manifest.get("went on"):
        with open_adapter(path) as adapter:
            check_assignments(adapter, expected)
            check_workflows(adapter, expected)
            check_generators_and_crons(adapter, expected)
            check_files_and_logs(adapter, expected)
            check_timeouts(adapter, expected)
            check_duplicates(adapter, expected)
            check_removal(adapter, expected)
    assert velocity.verify(path).ok
    with open_adapter(path) as adapter:
        assert adapter.count_processes() == len(adapter.get_processes())


@each_store("colonyos server", since="0.3.0")
def test_interrupted_operations_are_finished(archive):
    """A cancellation and a removal had only begun, and a task waits for its second parent."""
    path, ids = archive.case("colonyos_operations")
    with velocity.open(path, storage_mode="persistent") as db:
        adapter = ColonyOSAdapter(db)
        assert adapter.assign_process("cancelled", "worker") is None
        assert adapter.assign_process("removed", "worker").spec.funcname == "submitted later"
        adapter.resume_operations(idle_seconds=0)
        assert [adapter.get_process_by_id(id).state for id in ids["cancelled"]] == [CANCELLED] * 8
        assert adapter.count_waiting_processes_by_colony_name("removed") == 0

        parent = adapter.assign_process("running", "worker")
        assert adapter.assign_process("running", "worker") is None
        adapter.close_successful(parent.processid, [2])
        last = adapter.assign_process("running", "worker")
        adapter.close_successful(last.processid, [])
        assert last.spec.funcname == "join"
        assert adapter.get_process_graph_by_id(ids["running"]).state == SUCCESS
