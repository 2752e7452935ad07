"""Nodes lose their volumes, return from old disk images and move, as `velocity serve` processes."""

import contextlib
import shutil
import subprocess
import sys

import pytest

import velocity
from support.cluster.clusters import Cluster, free_ports
from support.processes.programs import Program
from support.waiting import DEADLINE, eventually
from velocity import ClusterConfig, Config, VelocityDB

NAMES = "n1", "n2", "n3"
VELOCITY = sys.executable, "-m", "velocity"


def new_address():
    return f"127.0.0.1:{free_ports(1)[0]}"


class Servers:
    """Three nodes whose command lines stay the same across restarts."""

    def __init__(self, directory):
        self.directory, self.processes = directory, {}
        self.addresses = {name: new_address() for name in NAMES}
        self.style = "join"

    def flags(self, name):
        if self.style == "peer":
            return [f"--peer={n}={a}" for n, a in self.addresses.items() if n != name]
        if self.style == "first":
            return [] if name == "n1" else ["--join", self.addresses["n1"]]
        return ["--join", ",".join(self.addresses.values())]

    def launch(self, *names):
        for name in names:
            command = ["serve", "--node-id", name, "-d", name, "--listen", self.addresses[name]]
            with open(self.directory / f"{name}.log", "w") as log:
                self.processes[name] = Program(
                    [*VELOCITY, *command, *self.flags(name)],
                    cwd=self.directory,
                    stdout=log,
                    stderr=log,
                )

    def run(self, *arguments):
        command = [*VELOCITY, *arguments]
        return subprocess.run(command, cwd=self.directory, capture_output=True, timeout=DEADLINE)

    def create(self, style):
        """Start the cluster, with a lock and an eventual document."""
        self.style = style
        if style == "join":
            assert self.run("cluster", "init", "-d", "n1", "--node-id", "n1").returncode == 0
        self.launch(*NAMES)
        self.await_voters()
        with self.connect("n1") as db:
            db.create_collection("locks", consistency="strong").put("lock", {"holder": "A"})
            db.create_collection("logs", consistency="eventual").put("before", {})
        for name in NAMES:
            self.await_document(name, "locks", "lock")
            self.await_document(name, "logs", "before")

    def log(self, name):
        return (self.directory / f"{name}.log").read_text()

    def kill(self, *names):
        for name in names:
            process = self.processes.pop(name)
            process.kill()
            process.wait(DEADLINE)

    def wipe(self, *names):
        self.kill(*names)
        for name in names:
            shutil.rmtree(self.directory / name)

    def connect(self, name, timeout=DEADLINE):
        return velocity.connect(self.addresses[name], timeout=timeout)

    def ask(self, name, function):
        """Return `function(db)`, or None if the node is unavailable."""
        with contextlib.suppress(velocity.UnavailableError), self.connect(name, 1) as db:
            return function(db)

    def await_voters(self):
        def voters(db):
            db.list_collections()
            return {each.node_id for each in db.cluster.members() if each.role != "learner"}

        eventually(lambda: all(self.ask(name, voters) == set(NAMES) for name in NAMES))

    def await_document(self, name, collection, id):
        eventually(lambda: self.ask(name, lambda db: id in db[collection]))

    def await_check(self, name, text):
        eventually(lambda: self.ask(name, lambda db: text in db.health().checks["cluster"]))

    def elects_nobody(self, *names):
        """Wait for a call on each node, which lasts several election timeouts."""
        with self.connect(names[0], 4) as db, pytest.raises(velocity.UnavailableError):
            db.list_collections()
        return all(self.ask(name, lambda db: [db.cluster.leader()]) == [None] for name in names)


@pytest.fixture
def servers(tmp_path):
    servers = Servers(tmp_path)
    yield servers
    servers.kill(*servers.processes)


@pytest.mark.parametrize(
    "style", ["join", *(pytest.param(each, marks=pytest.mark.slow) for each in ("peer", "first"))]
)
@pytest.mark.slow
def test_wiped_node_rejoins_with_its_old_command_line(servers, style):
    servers.create(style)
    servers.wipe("n1")
    servers.launch("n1")
    servers.await_document("n1", "locks", "lock")
    servers.await_voters()
    with servers.connect("n1") as db:
        assert "before" in db["logs"]
        db["logs"].put("after", {})
    servers.await_document("n3", "logs", "after")
    servers.kill("n2")  # the majority now depends on the new directory
    eventually(lambda: servers.ask("n1", lambda db: db["locks"].put("second", {})))


@pytest.mark.slow
def test_two_wiped_nodes_do_not_form_a_cluster(servers):
    servers.create("peer")
    servers.wipe("n1", "n2")
    servers.launch("n1", "n2")
    for name in ("n1", "n2"):
        servers.await_check(name, "waiting for a majority")
    eventually(lambda: servers.elects_nobody("n3", "n1", "n2"))


@pytest.mark.slow
def test_first_node_stops_when_its_old_cluster_returns(servers):
    servers.create("first")
    servers.kill("n2", "n3")
    servers.wipe("n1")
    servers.launch("n1")
    eventually(lambda: servers.ask("n1", lambda db: db.cluster.leader()))  # of its own cluster
    servers.launch("n2")
    eventually(lambda: "knows it as a member of an existing one" in servers.log("n1"))
    eventually(lambda: servers.ask("n1", lambda db: [db.list_collections()]) is None)


@pytest.mark.slow
def test_restored_node_does_not_elect_a_leader_that_lacks_writes(servers):
    servers.create("peer")
    servers.kill("n2")
    shutil.copytree(servers.directory / "n2", servers.directory / "image")
    servers.launch("n2")
    servers.await_check("n2", "the leader is")
    eventually(lambda: servers.ask("n2", lambda db: "(" not in db.health().checks["cluster"]))
    servers.kill("n3")
    eventually(lambda: servers.ask("n1", lambda db: db["locks"].put("late", {})))
    servers.kill("n1")
    servers.wipe("n2")
    (servers.directory / "image").rename(servers.directory / "n2")
    servers.launch("n2", "n3")
    servers.await_check("n2", "restored from an old disk image")
    assert servers.elects_nobody("n3", "n2")
    servers.launch("n1")
    for name in NAMES:
        servers.await_document(name, "locks", "late")


@pytest.mark.slow
@pytest.mark.parametrize("style", ["join", "first", "peer"])
def test_all_addresses_change(servers, style):
    servers.create(style)
    with servers.connect("n1") as db:  # n1 cannot be the next leader, whom the others must find
        db.cluster.transfer_leadership("n2")
        servers.kill("n1")
    with servers.connect("n2") as db:
        db["locks"].put("late", {})
    servers.kill("n2", "n3")
    servers.addresses = {name: new_address() for name in NAMES}
    servers.launch(*reversed(NAMES))
    for name in NAMES:
        servers.await_document(name, "locks", "lock")


@pytest.mark.slow
def test_recovered_node_ignores_its_former_peers(servers):
    servers.create("join")
    servers.kill("n3")
    assert servers.run("cluster", "recover", "-d", "n3").returncode == 0
    servers.launch("n3")
    servers.await_document("n3", "locks", "lock")
    with servers.connect("n3") as db:
        assert db.health().checks["cluster"] == "ok: the leader is n3"
    servers.wipe("n1", "n2")
    servers.launch("n1", "n2")
    servers.await_voters()


@pytest.mark.slow
def test_init_rejects_the_directory_of_a_node(servers):
    arguments = "cluster", "init", "-d", "n1", "--node-id", "n1"
    assert servers.run(*arguments).returncode == 0
    again = servers.run(*arguments)
    assert again.returncode == 2 and b"already the data directory" in again.stderr


@pytest.mark.slow
def test_running_member_keeps_its_name_and_a_removed_one_frees_it(tmp_path):
    with Cluster(tmp_path, 1, timeout=DEADLINE) as cluster:
        one = cluster.nodes["n1"]
        one.create_collection("jobs", consistency="strong").put("a", {})
        cluster.join("n2", "n1")
        second = ClusterConfig("n2", new_address(), join=[new_address(), cluster.addresses["n1"]])
        config = Config(tmp_path / "second", cluster=second, timeout=DEADLINE)
        with pytest.raises(velocity.ConfigError, match="'n2' is already a member at"):
            VelocityDB(config)
        one.cluster.remove_node("n2")
        cluster.stop("n2")
        with VelocityDB(config) as db:
            assert "a" in db["jobs"]


def test_advertised_address_and_unequal_election_timeouts(tmp_path):
    first, port = new_address(), free_ports(1)[0]
    settings = (
        ClusterConfig("n1", first, election_timeout=0.3),
        ClusterConfig(
            "n2", f"127.0.0.1:{port}", join=first, advertise=f"localhost:{port}", election_timeout=5
        ),
    )
    with contextlib.ExitStack() as stack:
        one, two = (
            stack.enter_context(velocity.open(tmp_path / s.node_id, cluster=s, timeout=DEADLINE))
            for s in settings
        )
        two.create_collection("jobs", consistency="strong").put("a", {})
        assert "a" in one["jobs"]
        assert [each.address for each in one.cluster.members()] == [first, f"localhost:{port}"]


@pytest.mark.parametrize(
    ("settings", "message"),
    [
        ({"advertise": "0.0.0.0:7001"}, "got the wildcard address"),
        ({"join": []}, "join must be an address or a list"),
        ({"join": [7]}, "address must be a string"),
        ({"join": "127.0.0.1:8,"}, "address must be HOST:PORT"),
        ({"join": ["127.0.0.1:9"]}, "got this node's own"),
        ({"election_timeout": 0.01}, "must be 0.2 to 60 seconds"),
        ({"election_timeout": "1"}, "must be 0.2 to 60 seconds"),
    ],
)
def test_invalid_settings_are_rejected(settings, message):
    with pytest.raises(velocity.ConfigError, match=message):
        ClusterConfig("n1", "127.0.0.1:9", insecure=True, **settings)
