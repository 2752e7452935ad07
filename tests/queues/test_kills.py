"""No job is lost, and none has its effects twice, when workers and servers are killed."""

import subprocess

import pytest

from support.cluster.deployment import VELOCITY, Deployment, environment_for
from support.processes.programs import Program
from support.queue_kills import Workers

pytestmark = pytest.mark.slow

ROUNDS = 5


@pytest.mark.parametrize("share", [False, True], ids=["embedded", "shared"])
def test_workers_that_own_the_directory(tmp_path, share):
    url = f"velocity://{tmp_path}/data?share={share}&storage_mode=persistent"
    with Workers(url, tmp_path, 3 if share else 1, rules=True) as workers:
        for _ in range(ROUNDS):
            workers.wait_for_progress()
            workers.kill_some()
        workers.finish()


def test_workers_and_their_server(tmp_path):
    def start_server():
        command = [*VELOCITY, "serve", "-d", tmp_path / "data", "--listen", f"unix:{tmp_path}/s"]
        environment = environment_for(VELOCITY[0])
        servers.append(Program(command, env=environment, stdout=subprocess.PIPE, text=True))
        assert servers[-1].stdout.readline().startswith("ready ")

    def kill_server():
        servers[-1].kill()
        servers.pop().communicate()

    servers = []
    start_server()
    try:
        with Workers(f"velocity://?socket={tmp_path}/s", tmp_path, 2, rules=True) as workers:
            for _ in range(ROUNDS // 2):
                workers.wait_for_progress()
                kill_server()
                start_server()
                workers.wait_for_progress()
                workers.kill_some()
            workers.finish()
    finally:
        kill_server()


def test_workers_and_the_leader_of_their_cluster(tmp_path):
    with Deployment(tmp_path) as nodes:
        nodes.start()
        nodes.wait_for_voters(3)
        with Workers("velocity://" + ",".join(nodes.addresses.values()), tmp_path, 2) as workers:
            for _ in range(ROUNDS // 2):
                workers.wait_for_progress()
                nodes.kill(leader := nodes.leader())
                workers.kill_some()
                workers.wait_for_progress()
                nodes.start(leader)
            workers.finish()
