"""Forked web workers on the machine of a node."""

import contextlib
import json
import os
import signal
import socket
import sys
import threading
from concurrent.futures import ThreadPoolExecutor
from urllib.request import urlopen

import pytest

import velocity
from support.cluster.clusters import Cluster
from support.cluster.deployment import environment_for
from support.cluster.guide import NODES, commands
from support.processes.children import run_in_fork
from support.processes.programs import Program
from support.waiting import DEADLINE, eventually

pytestmark = pytest.mark.slow

WORKERS = 4


@contextlib.contextmanager
def gunicorn(site, flags):
    """Yield the URL of workers that prefer n1, the local node."""
    with socket.create_server(("127.0.0.1", 0)) as listener:
        [line] = commands("cluster-deployment", "Web workers on a node")
        words = line.replace("shop:app", "support.cluster.web_counter").split()
        command = [sys.executable, "-m", *words, *flags, f"--bind=fd://{listener.fileno()}"]
        server = Program(
            [*command, f"--timeout={DEADLINE}"],
            cwd=site.directory,
            env=environment_for(sys.executable)
            | {"NODES": " ".join(map(site.addresses.get, NODES))},
            pass_fds=[listener.fileno()],
            start_new_session=True,
        )
        try:
            yield f"http://127.0.0.1:{listener.getsockname()[1]}/"
        finally:
            os.killpg(server.pid, signal.SIGKILL)
            server.wait(DEADLINE)


@pytest.mark.parametrize("flags", [[], ["--preload"]], ids=["", "preload"])
def test_workers_continue_while_their_node_restarts(site, flags):
    pytest.importorskip("gunicorn")
    responses, ended = [], threading.Event()

    def request_repeatedly(url):
        while not ended.wait(0.02):
            with urlopen(url, timeout=DEADLINE) as response:
                responses.append(json.load(response))

    def wait_for_each_worker():
        start = len(responses)
        eventually(
            lambda: len({pid for pid, got in responses[start:] if isinstance(got, int)}) == WORKERS
        )

    site.start()
    with site.connect() as db:
        db.create_collection("counts", consistency="strong").put("c", {"n": 0})
    with gunicorn(site, flags) as url, ThreadPoolExecutor() as threads:
        users = [threads.submit(request_repeatedly, url) for _ in range(WORKERS + 1)]
        try:
            wait_for_each_worker()
            site.stop("n1")
            wait_for_each_worker()
            site.start("n1")
            wait_for_each_worker()
        finally:
            ended.set()
        for user in users:
            user.result(DEADLINE)
    results = [result for _, result in responses]
    versions = [each for each in results if isinstance(each, int)]
    _, fields = site.contents("n1", "counts")["c"]
    assert len(versions) == len(set(versions))
    assert len(versions) <= fields["n"] <= len(versions) + results.count("unknown")


def test_fork_of_an_embedded_node_must_connect(tmp_path):
    with Cluster(tmp_path, timeout=DEADLINE) as cluster:
        db = cluster.nodes["n1"]
        jobs = db.create_collection("jobs", consistency="strong")
        events = db.create_collection("events", consistency="eventual")
        local = db.create_collection("local", consistency="local")
        jobs.put("parent", {})

        def connect():
            with velocity.connect(cluster.addresses["n1"], timeout=DEADLINE) as client:
                client["jobs"].put("child", {})

        for call in (
            lambda: jobs.get("parent", consistency="local"),
            lambda: events.put("a", {}),
            lambda: local.put("a", {}),
        ):
            assert run_in_fork(call) == "DatabaseLockedError"
        assert run_in_fork(connect) == ""
        assert [each.id for each in jobs.scan()] == ["child", "parent"]
        assert jobs.put("parent", {}) == 2
        cluster.agree()
