"""Starts a ColonyOS server and an executor, and runs a workflow. The server is killed on the way.

Usage: python -m examples.colonyos_site
"""

import json
import os
import subprocess
import sys
import tempfile
from collections.abc import Iterator
from contextlib import contextmanager
from typing import Any
from urllib.parse import urlsplit

from crypto import Crypto  # part of pycolonies
from pycolonies import Colonies, Workflow, func_spec

from examples.colonyos_site.executor import TYPE

COLONY = "demo"
NUMBERS = 3, 4, 12
TIMEOUT = 120  # seconds


def new_identity() -> tuple[str, str]:
    """Return a private key and its id."""
    key = Crypto().prvkey()
    return key, Crypto().id(key)


@contextmanager
def running(*arguments: str, stdout: int | None = None, **variables: str) -> Iterator[Any]:
    """Run Python with only these COLONIES_* variables, and kill it at the end of the block."""
    inherited = {k: v for k, v in os.environ.items() if not k.startswith("COLONIES_")}
    environment = inherited | {f"COLONIES_{name}": value for name, value in variables.items()}
    with subprocess.Popen([sys.executable, *arguments], env=environment, stdout=stdout) as process:
        try:
            yield process
        finally:
            process.kill()


@contextmanager
def server(directory: str, server_id: str) -> Iterator[Colonies]:
    """Run a server on a free port, and yield a client."""
    command = "-m", "velocity", "colonyos", "serve", "-d", directory, "--port", "0", "--json"
    with running(*command, stdout=subprocess.PIPE, SERVER_ID=server_id) as process:
        ready = process.stdout.readline() or sys.exit("FAILED: the server did not start")
        url = urlsplit(json.loads(ready)["url"])
        yield Colonies(url.hostname, url.port)


def set_up(client: Colonies, server_key: str) -> str:
    """Add a colony with an approved executor, and return the executor's key."""
    (colony_key, colony_id), (key, id) = new_identity(), new_identity()
    client.add_colony({"colonyid": colony_id, "name": COLONY}, server_key)
    executor = {"executorid": id, "executorname": "e1", "executortype": TYPE, "colonyname": COLONY}
    client.add_executor(executor, colony_key)
    client.approve_executor(COLONY, "e1", colony_key)
    return key


def sum_of_squares() -> Workflow:
    squares = [func_spec("square", [number], COLONY, TYPE) for number in NUMBERS]
    for spec, number in zip(squares, NUMBERS):
        spec.nodename = f"square-{number}"
    total = func_spec("sum", [], COLONY, TYPE)
    total.conditions.dependencies = [spec.nodename for spec in squares]
    return Workflow(colonyname=COLONY, functionspecs=[*squares, total])


def main() -> None:
    server_key, server_id = new_identity()
    with tempfile.TemporaryDirectory() as directory:
        with server(directory, server_id) as client:
            key = set_up(client, server_key)
            graph = client.submit_workflow(sum_of_squares(), key)
            print(f"Submitted a workflow of {len(graph.processids)} processes.")
            print("Killing the server with SIGKILL, and starting it again.", flush=True)
        with server(directory, server_id) as client:
            site = {"SERVER_HOST": client.host, "SERVER_PORT": str(client.port)}
            module = f"{__package__}.executor"
            with running("-m", module, COLONY_NAME=COLONY, PRVKEY=key, **site):
                last = client.find_process("sum", graph.processids, key)
                output = client.wait(last, TIMEOUT, key).output
    if output != [sum(number**2 for number in NUMBERS)]:
        sys.exit(f"FAILED: the workflow's output is {output}")
    print(f"The workflow has succeeded with the output {output}.")


if __name__ == "__main__":
    main()
