"""`velocity colonyos serve` in its own process."""

import json
import os
import subprocess
import sys
from collections.abc import Iterator, Mapping
from contextlib import ExitStack, closing, contextmanager
from functools import cached_property
from pathlib import Path

from bench.colonyos.client import Client, Identity
from support.cluster.clusters import free_ports
from support.colonyos.sites import COLONY, TYPE, connect
from support.processes.children import PACKAGE_ROOT
from support.processes.programs import Program


def environment(variables: Mapping[str, str]) -> dict[str, str]:
    """This process's environment without the settings of a site, and with these variables."""
    kept = {name: value for name, value in os.environ.items() if not name.startswith("COLONIES_")}
    return kept | {"PYTHONPATH": str(PACKAGE_ROOT), "TZ": "UTC", **variables}


class Server(Program):
    """A server on a free port, unless the flags have --port. Keywords are environment variables.

    The constructor does not wait, so that the nodes of a cluster can start together. Leaving the
    `with` block kills the process if it still runs.
    """

    def __init__(self, directory, *flags, program=(sys.executable, "-m", "velocity"), **variables):
        self.directory, self._clients = Path(directory), ExitStack()
        command = [*program, "colonyos", "serve", "-d", directory, "--port", 0, "--json", *flags]
        pipes = {"stdout": subprocess.PIPE, "stderr": subprocess.PIPE, "text": True}
        super().__init__(list(map(str, command)), env=environment(variables), **pipes)

    @cached_property
    def ready(self) -> dict:
        """Wait for the ready message: url, port, server_id, key_file, page, addresses..."""
        line = self.stdout.readline()
        assert line, f"the server exited with {self.returncode}: {self.stderr.read()}"
        return json.loads(line)

    @property
    def port(self) -> int:
        return self.ready["port"]

    def connect(self) -> Client:
        """Return a new connection, which is closed with the server."""
        return self._clients.enter_context(closing(connect(self.port)))

    def stop(self) -> str:
        """Send SIGTERM, check the exit code, and return the unread part of the log."""
        self.terminate()
        log = self.stderr.read()
        assert self.returncode == 0, log
        return log

    def __exit__(self, *error) -> None:
        self.kill()
        self._clients.close()
        super().__exit__(*error)


def node_flags(count: int = 3) -> dict[str, list[str]]:
    """The cluster flags of the nodes n1, n2, ..., by name."""
    addresses = {f"n{n}": f"127.0.0.1:{port}" for n, port in enumerate(free_ports(count), 1)}
    return {
        name: ["--node-id", name, "--listen", address]
        + [f"--peer={peer}={at}" for peer, at in addresses.items() if peer != name]
        for name, address in addresses.items()
    }


@contextmanager
def three_servers(directory: Path, *flags, **variables) -> Iterator[dict[str, Server]]:
    """Start a cluster, and yield its servers by name once all are ready."""
    with ExitStack() as stack:
        servers = {
            name: stack.enter_context(Server(directory / name, *own, *flags, **variables))
            for name, own in node_flags().items()
        }
        assert all(server.ready for server in servers.values())
        yield servers


def add_colony(client: Client, server_owner: Identity) -> tuple[Identity, Identity]:
    """Add COLONY with the approved executor "executor". Return its owner and that executor."""
    owner, executor = Identity(), Identity()
    client.call(server_owner, "addcolony", colony={"colonyid": owner.id, "name": COLONY})
    names = {"colonyname": COLONY, "executorname": "executor"}
    fields = {"executorid": executor.id, "executortype": TYPE, **names}
    client.call(owner, "addexecutor", executor=fields)
    client.call(owner, "approveexecutor", **names)
    return owner, executor
