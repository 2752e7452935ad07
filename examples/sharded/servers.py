"""Runs real MongoDB deployments on the loopback interface, for the demo and the tests."""

import shutil
import socket
import subprocess
import tempfile
import time
from collections.abc import Sequence
from concurrent.futures import ThreadPoolExecutor
from pathlib import Path
from typing import Any

from pymongo import MongoClient
from pymongo.errors import ConnectionFailure

HOST = "127.0.0.1"
START_TIMEOUT = 180.0  # seconds
INSTALL = (
    "mongod and mongos must be on PATH. Install MongoDB 7.0 or later, for example with "
    "micromamba create -p ./mongodb -c conda-forge mongodb, and add its bin directory to PATH"
)


class Servers:
    """MongoDB processes and their files, which `close` removes.

    `parameters` are server parameters of each mongod, as "name=value". `processes` has the running
    processes by port, and `shards` the port of each shard of the sharded cluster by name.
    """

    def __init__(self, parameters: Sequence[str] = (), root: str | None = None) -> None:
        if not (shutil.which("mongod") and shutil.which("mongos")):
            raise FileNotFoundError(INSTALL)
        self.parameters = parameters
        self.directory = Path(tempfile.mkdtemp(prefix="velocity-mongodb-", dir=root))
        self.processes: dict[int, subprocess.Popen[bytes]] = {}
        self.shards: dict[str, int] = {}

    def __enter__(self) -> Servers:
        return self

    def __exit__(self, *_: object) -> None:
        self.close()

    def close(self) -> None:
        for port in list(self.processes):
            self.kill(port)
        shutil.rmtree(self.directory)

    def kill(self, port: int) -> None:
        process = self.processes.pop(port)
        process.kill()
        process.wait(START_TIMEOUT)

    def restart(self, port: int) -> None:
        """Kill a server, and start it again without waiting for it."""
        command = self.processes[port].args
        self.kill(port)
        with open(self._log(port), "ab") as log:
            self.processes[port] = subprocess.Popen(command, stdout=log, stderr=log)

    def sharded_cluster(self, replicas: int = 1) -> str:
        """Start a router and two shards, and return the router's address.

        From MongoDB 8.0, the config server is one of the shards, which saves a process. The
        shard "shard1" has `replicas` members.
        """
        config = self.members("config", "--configsvr")
        shard = self.members("shard1", "--shardsvr", count=replicas)
        router = self.start("mongos", "--configdb", set_address("config", config))
        with self.client(config[0]) as client:
            has_config_shard = client.server_info()["versionArray"] >= [8]
        shards = {"shard1": shard}
        if not has_config_shard:
            shards = {"shard0": self.members("shard0", "--shardsvr"), **shards}
        with ThreadPoolExecutor() as pool:
            list(pool.map(self.initiate, ("config", *shards), (config, *shards.values())))
        with self.client(router) as client:
            if has_config_shard:
                client.admin.command("transitionFromDedicatedConfigServer")
                self.shards["config"] = config[0]
            for name, ports in shards.items():
                client.admin.command("addShard", set_address(name, ports))
                self.shards[name] = ports[0]
        return f"{HOST}:{router}"

    def replica_set(self, name: str, *options: str, count: int = 1) -> list[int]:
        """Start a replica set, and return the ports of its members."""
        ports = self.members(name, *options, count=count)
        self.initiate(name, ports)
        return ports

    def members(self, name: str, *options: str, count: int = 1) -> list[int]:
        options = "--replSet", name, "--oplogSize", "200", *options
        return [self.mongod(*options) for _ in range(count)]

    def initiate(self, name: str, ports: Sequence[int]) -> None:
        """Form a replica set of running members, and wait until it has a primary."""
        members = [{"_id": n, "host": f"{HOST}:{port}"} for n, port in enumerate(ports)]
        for port in ports:
            self.client(port).close()
        settings = {"electionTimeoutMillis": 3000}
        with self.client(ports[0]) as client:
            configuration = {"_id": name, "members": members, "settings": settings}
            client.admin.command("replSetInitiate", configuration)
            deadline = time.monotonic() + START_TIMEOUT
            while not _has_primary(client.admin.command("hello")):
                if time.monotonic() > deadline:
                    raise TimeoutError(f"replica set {name} has not elected a primary")
                time.sleep(0.05)

    def mongod(self, *options: str) -> int:
        files = tempfile.mkdtemp(dir=self.directory)
        parameters = (word for each in self.parameters for word in ("--setParameter", each))
        return self.start(
            "mongod", "--dbpath", files, "--wiredTigerCacheSizeGB", "0.25", *parameters, *options
        )

    def start(self, program: str, *options: str) -> int:
        """Start a server without waiting for it, and return its port."""
        port = self._free_port()
        common = ["--bind_ip", HOST, "--port", str(port), "--nounixsocket", "--quiet"]
        common += ["--setParameter", "diagnosticDataCollectionEnabled=false"]
        with open(self._log(port), "wb") as log:
            command = [program, *common, *options]
            self.processes[port] = subprocess.Popen(command, stdout=log, stderr=log)
        return port

    def client(self, port: int, **options: Any) -> MongoClient[dict[str, Any]]:
        """Connect to one server once it responds."""
        client: MongoClient[dict[str, Any]] = MongoClient(
            HOST, port, directConnection=True, serverSelectionTimeoutMS=1000, **options
        )
        deadline = time.monotonic() + START_TIMEOUT
        while self.processes[port].poll() is None and time.monotonic() < deadline:
            try:
                client.admin.command("ping")
            except ConnectionFailure:
                continue
            return client
        client.close()
        log = self._log(port).read_text(errors="replace")[-2000:]
        raise RuntimeError(f"the server on port {port} did not start. Its log ends with:\n{log}")

    def _log(self, port: int) -> Path:
        return self.directory / f"{port}.log"

    def _free_port(self) -> int:
        """A closed connection keeps the system from assigning the port before its server binds."""
        while True:
            with (
                socket.create_server((HOST, 0)) as probe,
                socket.create_connection(probe.getsockname(), START_TIMEOUT),
            ):
                probe.accept()[0].close()
                port: int = probe.getsockname()[1]
            if port not in self.processes:
                return port


def set_address(name: str, ports: Sequence[int]) -> str:
    """Return a replica set's address in the form that `addShard` takes."""
    return f"{name}/" + ",".join(f"{HOST}:{port}" for port in ports)


def _has_primary(hello: dict[str, Any]) -> bool:
    return bool(hello["isWritablePrimary"] or hello.get("primary") not in (None, hello.get("me")))
