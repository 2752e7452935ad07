"""The manual's commands for high availability, with only their ports replaced."""

import re
import shlex
import subprocess
import sys
from contextlib import ExitStack, closing, suppress
from functools import partial
from pathlib import Path

import pytest

from bench.colonyos.client import ErrorReply, Identity
from support.cluster.clusters import free_ports
from support.colonyos.programs import add_colony, environment
from support.colonyos.sites import COLONY, connect, spec
from support.manual import blocks_of, read_page
from support.processes.programs import Program
from support.waiting import DEADLINE, eventually


def reply(port, caller, type, **fields):
    """Return None while the server is unavailable."""
    with closing(connect(port)) as client, suppress(ConnectionError, ErrorReply):
        return client.call(caller, type, **fields)


@pytest.mark.slow
def test_the_site_survives_the_loss_of_its_first_server(tmp_path: Path):
    (block,) = blocks_of(read_page("docs/colonyos/high-availability.md"))
    written = sorted(set(re.findall(r"\d{4,5}", block.source)))
    free = dict(zip(written, free_ports(len(written)), strict=True))
    script = re.sub(r"\d{4,5}", lambda port: str(free[port[0]]), block.source)
    ports = [int(each) for each in re.findall(r"--port (\d+)", script)]
    init, *commands = [[sys.executable, "-m", *shlex.split(line)] for line in script.splitlines()]
    options = {"cwd": tmp_path, "env": environment({})}
    subprocess.run(init, check=True, timeout=DEADLINE, **options)
    with ExitStack() as stack:
        for command in reversed(commands):
            first = stack.enter_context(Program(command, **options))
            stack.callback(first.kill)
        for port in ports:
            eventually(partial(reply, port, Identity(), "version"), every=0.2)
        (key,) = tmp_path.glob("*/colonyos-server.key")
        with closing(connect(ports[0])) as client:
            _, executor = add_colony(client, Identity(key.read_text().strip()))
            id = client.call(executor, "submitfuncspec", spec=spec())["processid"]
        first.kill()
        first.wait(DEADLINE)
        eventually(partial(reply, ports[1], executor, "submitfuncspec", spec=spec()), every=0.2)
        process = reply(ports[2], executor, "assignprocess", colonyname=COLONY, timeout=10)
        assert process["processid"] == id
