"""ColonyOS's Python SDK, unchanged, against the server. It signs slowly, so most tests are slow."""

import ast
import socket
from pathlib import Path

import pytest

from bench.colonyos.client import Identity
from support.colonyos.blueprints import blueprint, definition
from support.colonyos.sites import COLONY, TYPE
from support.waiting import DEADLINE

pycolonies = pytest.importorskip("pycolonies")
Refused = pycolonies.ColoniesConnectionError

NEED_S3 = {"sync", "upload_file", "upload_data", "download_file", "download_data", "delete_file"}
WAIT = int(DEADLINE)


@pytest.fixture
def sdk(site, monkeypatch):
    """A client that can connect only to the site."""
    connect = socket.socket.connect

    def connect_to_site(connection, address):
        assert address == ("127.0.0.1", site.port)
        connection.settimeout(DEADLINE)
        connect(connection, address)

    monkeypatch.setattr(socket.socket, "connect", connect_to_site)
    return pycolonies.Colonies("127.0.0.1", site.port)


def function(name="f", *parents):
    spec = pycolonies.func_spec(name, ["a", 1], COLONY, TYPE, kwargs={"k": "v"})
    spec.conditions.dependencies, spec.channels = list(parents), ["chat"]
    return spec


def workflow(*specs):
    return pycolonies.Workflow(colonyname=COLONY, functionspecs=list(specs or [function()]))


def values(objects, key):
    return [each[key] for each in objects]


def test_every_method_is_called():
    nodes = ast.walk(ast.parse(Path(__file__).read_text()))
    called = {
        each.attr
        for each in nodes
        if isinstance(each, ast.Attribute) and getattr(each.value, "id", "") == "sdk"
    }
    public = {name for name in vars(pycolonies.Colonies) if name[0].islower()}
    assert public - called == NEED_S3


def test_submit_assign_close_and_wait(sdk, site):
    submitted = sdk.submit_func_spec(function(), site.user.key)
    assigned = sdk.assign(COLONY, WAIT, site.executor.key)
    assert (assigned.processid, assigned.spec.args) == (submitted.processid, ["a", 1])
    with pytest.raises(Refused, match="Access denied"):
        sdk.close(assigned.processid, ["forged"], site.user.key)
    sdk.close(assigned.processid, ["done"], site.executor.key)
    closed = sdk.wait(submitted, WAIT, site.user.key)
    assert (closed.state, closed.output, closed.initiatorname) == (sdk.SUCCESSFUL, ["done"], "user")


@pytest.mark.slow
def test_colonies_and_users(sdk, site):
    owner, user, server = Identity(), Identity(), site.server_owner.key
    colony = {"colonyid": owner.id, "name": "new"}
    assert sdk.add_colony(colony, server) == colony
    sdk.add_user({"colonyname": "new", "userid": user.id, "name": "ada"}, owner.key)
    assert sdk.get_colony("new", user.key) == colony
    assert values(sdk.get_users("new", user.key), "name") == ["ada"]
    sdk.remove_user("new", "ada", owner.key)
    with pytest.raises(Refused, match="Access denied"):
        sdk.get_users("new", user.key)
    sdk.del_colony("new", server)
    assert values(sdk.list_colonies(server), "name") == [COLONY]


@pytest.mark.slow
def test_executors_and_functions(sdk, site):
    new, owner, user = Identity(), site.owner.key, site.user.key
    names = {"executorname": "new", "executortype": TYPE, "colonyname": COLONY}
    assert sdk.add_executor({"executorid": new.id, **names}, owner)["state"] == 0
    sdk.approve_executor(COLONY, "new", owner)
    added = sdk.add_function(COLONY, "new", "f", new.key)
    assert sdk.get_functions_by_executor(COLONY, "new", user) == [added]
    assert sdk.get_functions_by_colony(COLONY, user) == [added]
    sdk.reject_executor(COLONY, "new", owner)
    assert sdk.get_executor(COLONY, "new", user)["state"] == 2
    sdk.remove_executor(COLONY, "new", owner)
    listed = sdk.list_executors(COLONY, user)
    assert [each["executorname"] for each in listed if each["state"] != 3] == ["executor"]


@pytest.mark.slow
def test_attributes_logs_failure_and_removal(sdk, site):
    user, executor = site.user.key, site.executor.key
    for _ in range(2):
        sdk.submit_func_spec(function(), user)
    id = sdk.assign(COLONY, WAIT, executor).processid
    attribute = sdk.add_attribute(id, "key", "value", executor)
    assert sdk.get_attribute(attribute["attributeid"], user)["value"] == "value"
    sdk.add_log(id, "line", executor)
    assert values(sdk.get_process_log(COLONY, id, 10, -1, user), "message") == ["line"]
    assert values(sdk.get_executor_log(COLONY, "executor", 10, -1, user), "message") == ["line"]
    sdk.set_output(id, ["partial"], executor)
    sdk.fail(id, ["broken"], executor)
    failed = sdk.get_process(id, user)
    assert (failed.output, failed.errors) == (["partial"], ["broken"])
    assert values(sdk.list_processes(COLONY, 10, sdk.FAILED, user), "processid") == [id]
    sdk.remove_process(id, user)
    counts = sdk.stats(COLONY, user)
    assert (counts["waitingprocesses"], counts["failedprocesses"]) == (1, 0)
    sdk.remove_all_processes(COLONY, site.owner.key)
    assert not sdk.list_processes(COLONY, 10, sdk.WAITING, user)


@pytest.mark.slow
def test_channels(sdk, site):
    user, executor = site.user.key, site.executor.key
    sdk.submit_func_spec(function(), user)
    id = sdk.assign(COLONY, WAIT, executor).processid
    sdk.channel_append(id, "chat", 1, b"\x00\xff", user)
    received = []

    def reply_once(entries):
        received.extend(entries)
        if len(received) == 1:
            sdk.channel_append(id, "chat", 1, "pong", executor, in_reply_to=1, payload_type="end")
        return len(received) < 2

    sdk.subscribe_channel(id, "chat", executor, timeout=WAIT, callback=reply_once)
    assert values(received, "payload") == [b"\x00\xff", b"pong"]
    [reply] = sdk.channel_read(id, "chat", 1, 0, user)
    assert (reply["inreplyto"], reply["type"], reply["senderid"]) == (1, "end", site.executor.id)


@pytest.mark.slow
def test_workflows(sdk, site):
    user, executor = site.user.key, site.executor.key
    graph = sdk.submit_workflow(workflow(function("a"), function("b", "a")), user)
    id, last = graph.processgraphid, sdk.find_process("b", graph.processids, user).processid
    first = sdk.assign(COLONY, WAIT, executor).processid
    sdk.add_child(id, first, last, function(), "between", True, executor)
    sdk.close(first, [7], executor)
    between = sdk.assign(COLONY, WAIT, executor)
    assert (between.spec.nodename, between.input, between.children) == ("between", [7], [last])
    assert len(sdk.get_processgraph(id, user).nodes) == 3
    assert values(sdk.get_processgraphs(COLONY, 10, user, sdk.RUNNING), "processgraphid") == [id]
    with pytest.raises(Refused, match="state"):  # it sends -1, which ColonyOS also rejects
        sdk.get_processes_for_workflow(id, COLONY, user)
    sdk.fail(between.processid, [], executor)
    sdk.remove_processgraph(id, user)
    assert not sdk.get_processgraphs(COLONY, 10, user, sdk.FAILED)
    sdk.submit_workflow(workflow(), user)
    sdk.remove_all_processgraphs(COLONY, site.owner.key)
    assert not sdk.get_processgraphs(COLONY, 10, user)


@pytest.mark.slow
def test_crons_and_generators(sdk, site):
    user, executor = site.user.key, site.executor.key
    id = sdk.add_cron("rare", "0 0 0 29 2 *", False, workflow(), COLONY, user)["cronid"]
    assert values(sdk.get_crons(COLONY, 10, user), "name") == ["rare"]
    sdk.run_cron(id, user)
    started = sdk.assign(COLONY, WAIT, executor)
    assert sdk.get_cron(id, user)["prevprocessgraphid"] == started.processgraphid
    sdk.del_cron(id, user)
    assert not sdk.get_crons(COLONY, 10, user)

    fields = {"colonyname": COLONY, "name": "pairs", "trigger": 2}
    added = sdk.add_generator({**fields, "workflowspec": workflow().model_dump_json()}, user)
    assert sdk.get_generator(added["generatorid"], user)["trigger"] == 2
    assert values(sdk.get_generators(COLONY, user), "name") == ["pairs"]
    sdk.remove_generator(added["generatorid"], user)
    assert not sdk.get_generators(COLONY, user)


@pytest.mark.slow
def test_file_records_and_snapshots(sdk, site):
    user = site.user.key
    file = site.call(site.user, "addfile", file={"colonyname": COLONY, "label": "/a", "name": "n"})
    assert sdk.get_file(COLONY, user, fileid=file["fileid"]) == [file]
    assert values(sdk.get_files("/a", COLONY, user), "name") == ["n"]
    assert values(sdk.get_file_labels(COLONY, user), "name") == ["/a"]
    snapshot = sdk.create_snapshot(COLONY, "/a", "first", user)
    assert snapshot["fileids"] == [file["fileid"]]
    assert sdk.get_snapshots(COLONY, user) == [snapshot]
    assert sdk.get_snapshot_by_name(COLONY, "first", user) == snapshot
    assert sdk.get_snapshot_by_id(COLONY, snapshot["snapshotid"], user) == snapshot


@pytest.mark.slow
def test_blueprints(sdk, site):
    user, owner = site.user.key, site.owner.key
    kind = sdk.add_blueprint_definition(definition(executortype=TYPE).to_dict(), owner)
    assert sdk.get_blueprint_definition(COLONY, "app", user) == kind
    added = sdk.add_blueprint(blueprint(location="north").to_dict(), user)
    assert sdk.get_blueprints(COLONY, user, kind="App", location="north") == [added]
    sdk.update_blueprint({**added, "spec": {"replicas": 2}}, user)
    sdk.update_blueprint_status(COLONY, "web", {"ready": 2}, site.executor.key)
    assert sdk.get_blueprint(COLONY, "web", user)["status"] == {"ready": 2}
    assert values(sdk.get_blueprint_history(added["blueprintid"], user), "generation") == [2, 1]
    process = sdk.reconcile_blueprint(COLONY, "web", user)
    assert sdk.get_process(process["processid"], user).spec.kwargs["blueprintName"] == "web"
    sdk.remove_blueprint(COLONY, "web", user)
    sdk.remove_blueprint_definition(COLONY, "app", owner)
    assert sdk.get_blueprint_definitions(COLONY, user) == []
