"""The servers under test, and the CPU time that they use."""

import json
import os
import subprocess
import sys
from collections.abc import Iterator
from contextlib import contextmanager
from dataclasses import dataclass
from http.client import HTTPConnection
from pathlib import Path
from urllib.parse import urlsplit

from bench.colonyos.client import Client, Identity
from bench.colonyos.end_to_end.tls import Certificate, ReconnectingClient
from bench.harness.machine import process_cpu_ns

TIMEOUT = 300  # seconds


@dataclass(frozen=True)
class Server:
    """*pids* are the processes of the server and of its database."""

    url: str
    owner: Identity
    pids: tuple[int, ...]
    certificate: Certificate | None = None

    def connect(self) -> Client:
        """Return a client that keeps its connection, or with TLS one that never does."""
        address = urlsplit(self.url).netloc
        if self.certificate is None:
            return Client(HTTPConnection(address, timeout=TIMEOUT))
        return ReconnectingClient(address, self.certificate, TIMEOUT)

    def cpu_seconds(self) -> float:
        """Return the CPU time of the processes and their descendants, running or exited."""
        seconds, children = {}, {}
        for path in Path("/proc").glob("[0-9]*/stat"):
            pid = int(path.parent.name)
            try:
                own = process_cpu_ns(pid) / 1e9
                fields = path.read_text().rpartition(")")[2].split()
            except OSError:  # it has exited
                continue
            exited = int(fields[13]) + int(fields[14])  # cutime and cstime
            seconds[pid] = own + exited / os.sysconf("SC_CLK_TCK")
            children.setdefault(int(fields[1]), []).append(pid)
        family = list(self.pids)
        for pid in family:
            family += children.get(pid, [])
        return sum(seconds[pid] for pid in set(family))


@contextmanager
def own_server(
    directory: Path, owner: Identity, certificate: Certificate | None = None
) -> Iterator[Server]:
    """Run `velocity colonyos serve` with an fsync before each reply."""
    command = [sys.executable, "-m", "velocity", "colonyos", "serve", "-d", str(directory)]
    command += ["--port", "0", "--sync-writes", "--json"]
    if certificate is not None:
        command += ["--api-tls-cert", str(certificate.cert), "--api-tls-key", str(certificate.key)]
    environment = {k: v for k, v in os.environ.items() if not k.startswith("COLONIES_")}
    environment["COLONIES_SERVER_ID"] = owner.id
    with subprocess.Popen(command, env=environment, stdout=subprocess.PIPE) as process:
        try:
            url = json.loads(process.stdout.readline())["url"]
            yield Server(url, owner, (process.pid,), certificate)
        finally:
            process.terminate()
