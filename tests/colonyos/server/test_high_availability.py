"""Three server processes as one colony.

VELOCITY_TEST_SEED and VELOCITY_TEST_SECONDS vary and extend the run with failing servers.
"""

import json
import os
import random
import select
import subprocess
import time
from contextlib import ExitStack, contextmanager, suppress

import pytest

from bench.colonyos.client import ErrorReply, Identity
from support.cluster.deployment import VELOCITY, tls_flags
from support.colonyos.clustered_site import ClusteredSite, start_site
from support.colonyos.failover_load import Load, check, workflow
from support.colonyos.programs import Server, add_colony, environment
from support.colonyos.sites import COLONY, spec
from support.colonyos.waits import LONG, Socket
from support.seeds import SEED
from support.waiting import DEADLINE, attempts, eventually
from velocity.colonyos import RUNNING, SUCCESS, UNREGISTERED, WAITING
from velocity.py.colonyos.server.workers import THREADS

pytestmark = pytest.mark.slow

SECONDS = float(os.environ.get("VELOCITY_TEST_SECONDS", "0"))
HERE = {"colonyname": COLONY}


@pytest.fixture(scope="module")
def healthy(tmp_path_factory):
    """No server is killed. Each request goes to another server than the one before."""
    with ClusteredSite(tmp_path_factory.mktemp("healthy")) as site:
        start_site(site)
        yield site


def status_of(call, *arguments, **fields) -> int:
    try:
        call(*arguments, **fields)
    except ErrorReply as error:
        return error.status
    return 200


def run_velocity(*arguments) -> None:
    command = [*VELOCITY, *map(str, arguments)]
    subprocess.run(command, env=environment({}), check=True, timeout=DEADLINE)


def test_process_moves_from_server_to_server(healthy):
    call, user = healthy.call, healthy.user
    executor = healthy.add_executor("mover", "moving")
    for number in range(6):  # of eight requests each, so every server gets every request
        id = call(user, "submitfuncspec", spec=spec(executortype="moving"))["processid"]
        assert call(executor, "assignprocess", timeout=-1, **HERE)["processid"] == id
        attribute = {"targetid": id, "attributetype": 1, "key": "k", "value": str(number)}
        call(executor, "addattribute", attribute=attribute)
        call(executor, "addlog", processid=id, message="first")
        call(executor, "addlog", processid=id, message="last")
        lines = call(user, "getlogs", processid=id, count=10, **HERE)
        assert [each["message"] for each in lines] == ["first", "last"]
        call(executor, "closesuccessful", processid=id, out=[number])
        found = call(user, "getprocess", processid=id)
        assert (found["state"], found["out"]) == (SUCCESS, [number])
        assert [each["value"] for each in found["attributes"]] == [str(number)]


def test_every_kind_of_object_is_visible_at_once_and_in_order(healthy):
    call, owner, user = healthy.call, healthy.owner, healthy.user
    executor = healthy.add_executor("lister", "listing")
    rare = {"workflowspec": json.dumps(workflow(spec())), "interval": 10**6, "trigger": 10}
    kinds = [
        (owner, "adduser", "user", lambda name: {"name": name, "userid": Identity().id}),
        (owner, "addlocation", "location", lambda name: {"name": name}),
        (user, "addcron", "cron", lambda name: {"name": name, **rare}),
        (user, "addgenerator", "generator", lambda name: {"name": name, **rare}),
        (executor, "addfunction", "fun", lambda name: {"funcname": name, "executorname": "lister"}),
    ]
    names = [f"object{n}" for n in range(4)]
    for caller, type, field, make in kinds:
        for count, name in enumerate(names, 1):
            call(caller, type, **{field: {**HERE, **make(name)}})
            listed = call(user, f"get{type[3:]}s", count=100, **HERE)
            found = [each.get("name") or each["funcname"] for each in listed]
            assert found[-count:] == names[:count], type
    for size, name in enumerate(names):
        file = {"label": "/data", "name": "revised", "size": size, **HERE}
        id = call(user, "addfile", file=file)["fileid"]
        assert call(user, "getfile", latest=True, **file)[0]["size"] == size
        assert call(user, "createsnapshot", label="/data", name=name, **HERE)["fileids"] == [id]
        assert call(user, "getsnapshot", name=name, **HERE)["fileids"] == [id]


def test_blueprint_history_is_visible_at_once(healthy):
    call, owner, metadata = healthy.call, healthy.owner, {"name": "lamp", **HERE}
    definition = {"metadata": metadata, "spec": {"names": {"kind": "Lamp"}}}
    call(owner, "addblueprintdefinition", blueprintdefinition=definition)
    for number, type in enumerate(["addblueprint", *["updateblueprint"] * 5], 1):
        blueprint = {"kind": "Lamp", "metadata": metadata, "spec": {"level": number}}
        id = call(owner, type, blueprint=blueprint)["blueprintid"]
        assert len(call(owner, "getblueprinthistory", blueprintid=id)) == number


def test_rejection_applies_to_all_servers_at_once(healthy):
    executor, named = healthy.add_executor("suspect", "none"), {"executorname": "suspect", **HERE}
    for at in healthy.ports:
        for type, status in (("rejectexecutor", 403), ("approveexecutor", 404)):
            healthy.call_at(at, healthy.owner, type, **named)
            for name in healthy.ports:
                request = name, executor, "assignprocess"
                assert status_of(healthy.call_at, *request, timeout=-1, **HERE) == status


def begin_poll(site, client, name, executor) -> None:
    """Send a long poll, and wait until its server has looked for a process or has replied."""

    def heard():
        named = {"executorid": executor.id, **HERE}
        return site.ensure_at(name, site.user, "getexecutorbyid", **named)["lastheardfromtime"]

    before = heard()
    client.send(executor.envelope("assignprocess", timeout=LONG, **HERE))
    eventually(lambda: heard() != before or select.select([client.connection.sock], [], [], 0)[0])


@contextmanager
def socket_to(site, name):
    socket = Socket(site.ports[name])
    try:
        yield socket
    finally:
        socket.raw.shutdown()


@pytest.mark.parametrize(("waits", "writes"), [("n1", "n2"), ("n2", "n3"), ("n3", "n1")])
def test_write_wakes_a_waiter_and_a_subscriber_at_other_servers(healthy, waits, writes):
    executor = healthy.add_executor(f"waiter-{waits}", waits)
    submit = writes, healthy.user, "submitfuncspec"
    with healthy.client(waits) as client:
        begin_poll(healthy, client, waits, executor)
        id = healthy.call_at(*submit, spec=spec(executortype=waits))["processid"]
        assert client.receive()["processid"] == id

        healthy.call_at(writes, healthy.owner, "pauseassignments", **HERE)
        held = healthy.call_at(*submit, spec=spec(executortype=waits))["processid"]
        look = waits, executor, "assignprocess"
        assert status_of(healthy.call_at, *look, timeout=-1, **HERE) == 503
        begin_poll(healthy, client, waits, executor)
        healthy.call_at(writes, healthy.owner, "resumeassignments", **HERE)
        assert client.receive()["processid"] == held

    with socket_to(healthy, waits) as socket:
        for state in (SUCCESS, RUNNING):  # the reply to the second shows that both have arrived
            socket.subscribe(healthy.user, "subscribeprocess", processid=id, state=state, **HERE)
        assert socket.receive()["state"] == RUNNING
        healthy.call_at(writes, executor, "closesuccessful", processid=id, out=["done"])
        assert socket.receive()["out"] == ["done"]


def test_resumed_leader_serves_no_stale_data_and_a_long_poll_outlasts_the_election(healthy):
    site, leader = healthy, healthy.leader()
    rejected, patient = site.add_executor("rejected"), site.add_executor("patient", "patient")
    other = min(site.ports.keys() - {leader})
    with site.client(leader) as client, site.client(other) as poll:
        client.call(rejected, "getcolony", **HERE)
        begin_poll(site, poll, other, patient)
        site.pause(leader)
        try:
            site.call_at(other, site.owner, "rejectexecutor", executorname="rejected", **HERE)
            client.send(rejected.envelope("getcolony", **HERE))
        finally:
            site.resume(leader)
        assert status_of(client.receive) == 403
        id = site.call(site.user, "submitfuncspec", spec=spec(executortype="patient"))["processid"]
        assert poll.receive()["processid"] == id


def test_administration(healthy, tmp_path):
    for name in healthy.ports:
        found = healthy.call_at(name, healthy.server_owner, "getcluster")
        nodes = {each["name"]: f"{each['host']}:{each['peerport']}" for each in found["nodes"]}
        assert nodes == healthy.addresses
    eventually(lambda: healthy.call(healthy.server_owner, "getcluster")["leader"]["name"])
    patiently = f"--timeout={DEADLINE}"
    members = healthy.administer("n2", "members", "--json", patiently).stdout.splitlines()
    assert [json.loads(each)["node_id"] for each in members] == list(healthy.addresses)
    healthy.wait_until_replicas_agree()

    id = healthy.call(healthy.user, "submitfuncspec", spec=spec(executortype="kept"))["processid"]
    run_velocity("backup", patiently, "--connect", healthy.addresses["n3"], tmp_path / "site.vdb")
    run_velocity("restore", tmp_path / "site.vdb", "-d", tmp_path / "restored")
    with Server(tmp_path / "restored") as server:
        assert server.ready["server_id"] == healthy.server_owner.id
        assert server.connect().call(healthy.user, "getprocess", processid=id)["processid"] == id


def test_one_key_wins_and_only_silent_executors_are_removed(tmp_path):
    cleanup = {"COLONIES_STALE_EXECUTOR_DURATION": "2", "COLONIES_CLEANUP_INTERVAL": "1"}
    with ClusteredSite(tmp_path, **cleanup) as site:
        ready = site.start()
        (key,) = tmp_path.glob("n?/colonyos-server.key*")
        assert [each["key_file"] for each in ready if each["key_file"]] == [str(key)]
        site.server_owner = Identity(key.read_text().strip())
        assert {each["server_id"] for each in ready} == {site.server_owner.id}
        site.add_colony()

        def is_removed(executor):
            found = site.call(site.user, "getexecutors", **HERE)
            return all(e["executorid"] != executor.id or e["state"] == UNREGISTERED for e in found)

        # On a slow machine, a server may be too late in storing a heartbeat.
        for number, _ in enumerate(attempts(lambda: "a polling executor is always removed")):
            polling, silent = (site.add_executor(f"{each}{number}") for each in "ps")
            name = site.followers()[0]
            with site.client(name) as client, suppress(ErrorReply):
                begin_poll(site, client, name, polling)
                status_of(site.call, silent, "assignprocess", timeout=1, **HERE)
                eventually(lambda silent=silent: is_removed(silent), every=0.1)
                if not is_removed(polling):
                    break


def voters_of(db) -> list[str]:
    return sorted(each.node_id for each in db.cluster.members() if each.role != "learner")


def test_standalone_site_becomes_a_cluster_with_tls(tmp_path):
    pytest.importorskip("cryptography")
    from support.certificates import Authority

    authority = Authority(tmp_path / "certs", "n1", "n2", "n3", "admin")
    with ClusteredSite(tmp_path) as site:
        with Server(tmp_path / "n1", COLONIES_SERVER_ID=site.server_owner.id) as alone:
            client = alone.connect()
            _, executor = add_colony(client, site.server_owner)
            ids = [client.call(executor, "submitfuncspec", spec=spec())["processid"] for _ in "ab"]
            alone.stop()
        site.tls = authority.tls("admin")
        for name in site.flags:
            tls = authority.tls(name)
            api = ["--api-tls-cert", tls.cert, "--api-tls-key", tls.key]
            site.flags[name] = tls_flags(tls) + api
        ready = site.start("n1", membership=[])
        ready += site.start("n2", "n3", membership=["--join", site.addresses["n1"]])
        assert {(each["server_id"], each["key_file"]) for each in ready} == {
            (site.server_owner.id, None)
        }
        for name in ("n2", "n3"):  # each must know that the other votes
            with site.connect(name) as db:
                eventually(lambda db=db: voters_of(db) == list(site.ports), every=0.05)
        site.kill("n1")
        assigned = [site.call(executor, "assignprocess", timeout=-1, **HERE) for _ in ids]
        assert [each["processid"] for each in assigned] == ids


def lose_majority(site, survivor, others, process_id) -> None:
    """Kill the others. Both waiting and new requests must get 503."""
    executor = site.add_executor("executor")
    with ExitStack() as stack:
        for _ in attempts(lambda: "no subscription is accepted"):
            socket = stack.enter_context(socket_to(site, survivor))
            socket.subscribe(site.user, "subscribeprocess", processid=process_id, state=WAITING)
            if status_of(socket.receive) != 503:
                break
        poll = stack.enter_context(site.client(survivor))
        begin_poll(site, poll, survivor, executor)
        site.kill(*others)
        assert (status_of(poll.receive), status_of(socket.receive)) == (503, 503)

        eventually(lambda: site.health(survivor) == 503, every=0.05)
        with site.connect(survivor) as db:
            eventually(lambda: db.cluster.leader() != survivor, every=0.05)
        clients = [stack.enter_context(site.client(survivor)) for _ in range(3 * THREADS)]
        requests = [
            site.user.envelope("getcolony", **HERE),
            site.user.envelope("submitfuncspec", spec=spec(executortype="refused")),
            executor.envelope("assignprocess", timeout=LONG, **HERE),
        ]
        for number, client in enumerate(clients):
            client.send(requests[number % len(requests)])
        for client in clients:
            with pytest.raises(ErrorReply, match="503.*had no effect"):
                client.receive()


def test_server_loses_its_majority_and_restarts_without_its_channels(tmp_path):
    with ClusteredSite(tmp_path, timeout=1) as site:
        start_site(site)
        user, survivor = site.user, site.leader()
        others = sorted(site.ports.keys() - {survivor})
        talker = spec(executortype="talker", channels=["chat"])
        id = site.ensure(user, "submitfuncspec", spec=talker)["processid"]
        chat = {"processid": id, "name": "chat"}
        entry = {"sequence": 1, "payload": "aGk=", **chat}
        site.ensure_at(survivor, user, "channelappend", **entry)
        assert site.ensure_at(survivor, user, "channelread", **chat)[0]["payload"] == "aGk="
        for name, type in zip(others, ("channelread", "channelappend")):
            with pytest.raises(ErrorReply, match=f"409.*{survivor}"):
                site.ensure_at(name, user, type, **entry)

        lose_majority(site, survivor, others, id)

        for ending in ("terminate", "wait for the others"):
            site.kill(*site.processes)
            server = site.launch(survivor)
            eventually(lambda server=server: "waiting for the cluster" in server.stderr.readline())
            if ending == "terminate":
                server.stop()
        site.start(*others)
        assert server.ready["server_id"] == site.server_owner.id
        eventually(lambda: all(site.health(name) == 200 for name in site.ports), every=0.05)
        waiting = site.ensure(user, "getprocesses", state=WAITING, count=100, **HERE)
        assert {each["spec"]["conditions"]["executortype"] for each in waiting} == {"talker"}
        assert status_of(site.ensure_at, survivor, user, "channelread", **chat) == 410
        assert not site.ensure_at(survivor, user, "channelread", **chat)


def inject(site, load, fault, choose) -> None:
    action, target = fault.split()
    if target == "all":
        names = list(site.ports)
    elif target == "two":
        names = choose.sample(list(site.ports), 2)
    else:
        names = [site.leader() if target == "leader" else choose.choice(site.followers())]
    for name in names:
        (site.kill if action == "kill" else site.pause)(name)
    if len(names) == 1:
        load.wait_for_progress()
    else:
        load.wait_for_failures()
    if action == "kill":
        site.start(*names)
    else:
        for name in names:
            site.resume(name)
    load.wait_for_progress()


def test_servers_fail_under_load(tmp_path):
    choose = random.Random(SEED)
    faults = ["kill leader", "kill follower", "pause leader", "pause two", "kill all"]
    # A short period makes the servers compete for each run.
    periods = {f"COLONIES_{each}_CHECKER_PERIOD": "50" for each in ("CRON", "GENERATOR")}
    with ClusteredSite(tmp_path, timeout=1, **periods) as site:
        start_site(site)
        with Load(site, SEED) as load:
            load.wait_for_progress()
            end = time.monotonic() + SECONDS
            for fault in choose.sample(faults, len(faults)):
                inject(site, load, fault, choose)
            while time.monotonic() < end:
                inject(site, load, choose.choice([*faults, "pause follower", "kill two"]), choose)
            processes = load.finish()
        print(load)
        check(load, processes)
        site.wait_until_replicas_agree()
