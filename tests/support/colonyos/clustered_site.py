"""Three processes of `velocity colonyos serve` that form one cluster, and a colony on it."""

import itertools
import signal
import socket
import ssl
import sys
from contextlib import ExitStack, closing
from http.client import HTTPConnection, HTTPSConnection

from bench.colonyos.client import Client, ErrorReply, Identity
from support.cluster.clusters import free_ports
from support.cluster.deployment import Deployment
from support.colonyos.programs import Server
from support.colonyos.sites import COLONY, TYPE
from support.waiting import DEADLINE, attempts


class ClusteredSite(Deployment):
    """The servers keep their ports over restarts. Keywords are environment variables.

    `timeout` is how long a server waits for a majority. With the default, a slow machine causes no
    error replies.
    """

    def __init__(self, directory, timeout=DEADLINE, **variables) -> None:
        super().__init__(directory)
        self.ports = dict(zip(self.addresses, free_ports(len(self.addresses))))
        self.variables = variables
        self.server_owner, self.owner, self.user = Identity(), Identity(), Identity()
        self._turns = itertools.count()
        self._config = self.directory / "config.toml"
        self._config.write_text(f"timeout = {timeout}\n")

    def __enter__(self):
        """Keep the system from assigning the ports to others while a server is down."""
        self._reservations = ExitStack()
        peer_ports = [int(each.rpartition(":")[2]) for each in self.addresses.values()]
        if sys.platform == "linux":  # where a server can listen on a port that is only bound
            for port in (*self.ports.values(), *peer_ports):
                reservation = self._reservations.enter_context(socket.socket())
                reservation.setsockopt(socket.SOL_SOCKET, socket.SO_REUSEADDR, 1)
                reservation.bind(("127.0.0.1", port))
        return self

    def __exit__(self, error_type, *details) -> None:
        with self._reservations:
            super().__exit__(error_type, *details)
        for path in () if error_type else self.directory.glob("*.log"):
            assert "Traceback" not in path.read_text(), path.read_text()

    def launch(self, name, membership=None) -> Server:
        """Start a server without waiting. The flags in `membership` replace the `--peer` flags."""
        peers = [f"--peer={n}={at}" for n, at in self.addresses.items() if n != name]
        flags = ["--node-id", name, "--listen", self.addresses[name], "--port", self.ports[name]]
        flags += ["--config", self._config, *self.flags[name]]
        flags += peers if membership is None else membership
        self.processes[name] = Server(self.directory / name, *flags, **self.variables)
        return self.processes[name]

    def start(self, *names, membership=None) -> list[dict]:
        """Start these servers at once, or all. Return their ready messages."""
        servers = [self.launch(name, membership) for name in names or self.addresses]
        return [server.ready for server in servers]

    def kill(self, *names) -> None:
        for name in names:
            self.processes[name].kill()
        for name in names:
            with self.processes.pop(name) as server:
                with open(self.directory / f"{name}.log", "a") as log:
                    log.write(server.stderr.read())

    def pause(self, name) -> None:
        self.processes[name].send_signal(signal.SIGSTOP)

    def resume(self, name) -> None:
        self.processes[name].send_signal(signal.SIGCONT)

    def connection(self, name) -> HTTPConnection:
        if self.tls is None:
            return HTTPConnection("127.0.0.1", self.ports[name], timeout=DEADLINE)
        context = ssl.create_default_context(cafile=self.tls.ca)
        return HTTPSConnection("127.0.0.1", self.ports[name], timeout=DEADLINE, context=context)

    def client(self, name) -> closing[Client]:
        return closing(Client(self.connection(name)))

    def health(self, name) -> int:
        with closing(self.connection(name)) as connection:
            connection.request("GET", "/health")
            with connection.getresponse() as response:
                return response.status

    def call_at(self, name, identity, type, /, **fields):
        with self.client(name) as client:
            return client.call(identity, type, **fields)

    def _next_server(self) -> str:
        names = sorted(self.processes)
        return names[next(self._turns) % len(names)]

    def call(self, identity, type, /, **fields):
        """Send each request to the next running server."""
        return self.call_at(self._next_server(), identity, type, **fields)

    def ensure(self, identity, type, /, **fields):
        return self.ensure_at(self._next_server(), identity, type, **fields)

    def ensure_at(self, name, identity, type, /, **fields):
        """Repeat a request until it has taken effect. Returns None if its reply was lost."""
        for number, _ in enumerate(attempts(lambda: f"the cluster does not accept {type}")):
            try:
                return self.call_at(name, identity, type, **fields)
            except ErrorReply as error:
                if number and "already" in error.message:
                    return None
                if error.status != 503:
                    raise

    def add_colony(self) -> None:
        """Add COLONY with `owner` and `user`."""
        colony = {"colonyid": self.owner.id, "name": COLONY}
        self.ensure(self.server_owner, "addcolony", colony=colony)
        user = {"colonyname": COLONY, "userid": self.user.id, "name": "user"}
        self.ensure(self.owner, "adduser", user=user)

    def add_executor(self, name, type=TYPE) -> Identity:
        identity, names = Identity(), {"colonyname": COLONY, "executorname": name}
        executor = {"executorid": identity.id, "executortype": type, **names}
        self.ensure(self.owner, "addexecutor", executor=executor)
        self.ensure(self.owner, "approveexecutor", **names)
        return identity


def start_site(site: ClusteredSite) -> None:
    """Start all servers with the id of `site.server_owner`, and add the colony."""
    site.variables["COLONIES_SERVER_ID"] = site.server_owner.id
    assert {each["server_id"] for each in site.start()} == {site.server_owner.id}
    site.add_colony()
