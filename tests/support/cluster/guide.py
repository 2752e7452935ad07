"""Runs the commands of the operator's guide, as its pages print them.

Each machine of the guide is a working directory, and each address a port on the loopback interface.
"""

import re
import shlex
import shutil
import subprocess
import sys

import velocity
from support.cluster.deployment import VELOCITY, Deployment, environment_for, retried, tls_flags
from support.manual import blocks_of, read_page
from support.processes.programs import Program
from support.waiting import DEADLINE, eventually
from velocity.py.cluster.node.log_store import BASE

NODES = "n1", "n2", "n3"
ORDERS = 500  # documents in the collection "orders"


def commands(page, heading):
    """Return the shell commands in a section of a page in docs/operations."""
    text = read_page(f"docs/operations/{page}.md")
    [section] = re.findall(rf"^##+ {heading}\n(.*?)(?=^##|\Z)", text, re.MULTILINE | re.DOTALL)
    source = "".join(each.source for each in blocks_of(section) if each.language == "sh")
    lines = source.replace("\\\n", "").splitlines()
    return [shlex.join(shlex.split(line, comments=True)) for line in lines]


def for_node(command, name):
    """Adapt a command that starts n1 to another node, by exchanging the two."""
    number = {"1": name[1:], name[1:]: "1"}
    pattern = r"--join \S+|(\bn|10\.0\.0\.)(\d)"  # all nodes have the same --join
    return re.sub(pattern, lambda m: m[1] + number.get(m[2], m[2]) if m[1] else m[0], command)


INIT_CERTS, INIT, SERVE, MEMBERS = commands("cluster-deployment", "Starting a cluster")


class Site(Deployment):
    """The machines n1, n2, ... with these addresses. They share the directory `certs`."""

    def __init__(self, directory, addresses):
        super().__init__(directory, 0)
        self.addresses, self.tls = dict(addresses), self.tls_of("admin")
        self.flags = {name: [] for name in addresses}
        (directory / "certs").mkdir(exist_ok=True)
        for name in addresses:
            if not (directory / name).exists():
                (directory / name).mkdir()
                (directory / name / "certs").symlink_to("../certs")

    def tls_of(self, name):
        files = "ca.pem", f"{name}.pem", f"{name}.key"
        return velocity.TLSConfig(*(self.directory / "certs" / each for each in files))

    def data(self, name):
        return self.directory / name / "data"

    def wipe(self, *names):
        for name in names:
            shutil.rmtree(self.data(name))

    def _arguments(self, command, certificate):
        """Replace the addresses, and add the TLS options that the guide omits."""
        command = re.sub(r"10\.0\.0\.(\d):7101", lambda m: self.addresses[f"n{m[1]}"], command)
        program, *words = shlex.split(re.sub(r"\d+(\.\d+){3}", "127.0.0.1", command))
        assert program == "velocity"
        needs_tls = {"--connect", "--listen"} & {*words} and "--tls-ca" not in words
        return words + (tls_flags(self.tls_of(certificate)) if needs_tls else [])

    def execute(self, command, on="n1", code=0):
        """Run a command on a machine. It must exit with `code`, unless that is None."""
        result = subprocess.run(
            [*VELOCITY, *self._arguments(command, "admin")],
            cwd=self.directory / on,
            env=environment_for(sys.executable),
            capture_output=True,
            text=True,
            timeout=DEADLINE,
        )
        assert code in (None, result.returncode), f"{command}: {result.stdout}{result.stderr}"
        return result

    def launch(self, name, command=SERVE, program=VELOCITY):
        """Start a node without waiting for it. `command` is its own, or that of n1."""
        command = for_node(command, name) if "--node-id n1" in command else command
        with open(self.directory / f"{name}.log", "a") as log:
            self.processes[name] = Program(
                [*program, *self._arguments(command, name), *self.flags[name]],
                cwd=self.directory / name,
                env=environment_for(program[0]),
                stdin=subprocess.PIPE,
                stdout=subprocess.PIPE,
                stderr=log,
                text=True,
            )

    def start(self, *names, command=SERVE, program=VELOCITY):
        """Start these nodes, or the three of the guide."""
        for name in names or NODES:
            self.launch(name, command, program)
        for name in names or NODES:
            assert self.processes[name].stdout.readline().startswith("ready ")

    def tell(self, name, line):
        """Change the disk or the clock of a node whose program reads such lines."""
        print(line, file=self.processes[name].stdin, flush=True)
        assert self.processes[name].stdout.readline() == f"{line}\n"

    def log_start(self, name):
        """Return the last index that a node has discarded, and can send only as a snapshot."""
        with velocity.open(self.data(name) / "journal", read_only=True) as journal:
            return journal["log"][BASE]["index"]

    def note(self, id, *names):
        """Make an acknowledged write, through these nodes or any."""
        with self.connect(*names) as db:
            retried(lambda: db["notes"].put(id, {}))

    def wait_until_replicas_agree(self):
        """Wait until the running nodes are the only members, and have equal checksums."""
        expected = dict.fromkeys(self.processes, "ok")
        with self.connect() as db:
            eventually(
                lambda: (
                    {each.node_id: each.status for each in retried(db.cluster.check)} == expected
                ),
                every=0.1,
            )

    def verify(self, *notes, voters=3):
        """Every running node serves the data of the image and these notes, and accepts writes."""
        self.wait_for_voters(voters)
        for name in self.processes:
            assert self.contents(name, "notes").keys() == {*notes}
            with self.connect(name) as db:
                assert retried(lambda: db["orders"].count({"n": {"$gte": 0}})) == ORDERS
                assert len(db["orders"].indexes) == 1 and "sent" in db["events"]
                assert retried(lambda: db.queue("mail").counts())["ready"] == 1
                retried(lambda: db["orders"].put("o0", {"n": 0}))
        self.wait_until_replicas_agree()
