"""`velocity colonyos serve` continues from the directory of an earlier release's killed server."""

from contextlib import closing

import pytest

from support.releases.archives import FOREVER, each_store
from support.releases.manifests import assert_includes
from support.waiting import DEADLINE
from velocity.colonyos import SUCCESS

pytestmark = pytest.mark.slow

PRIVATE_KEYS = {"server": 1, "colony": 2, "user": 3, "worker": 4, "pending": 5}


@pytest.fixture
def call(archive):
    """A function that sends a signed request to a server, and checks the HTTP status."""
    pytest.importorskip("bench.colonyos.signing")
    pytest.importorskip("prometheus_client")
    from bench.colonyos.client import Identity, result_of
    from support.colonyos.programs import Server

    def call(caller, type, status=200, **fields):
        identity = Identity(f"{PRIVATE_KEYS[caller]:064x}")
        with closing(server.connect()) as client:
            client.send(identity.envelope(type, **fields))
            response = client.connection.getresponse()
            body = response.read()
        assert response.status == status, (type, body)
        return result_of(body) if status == 200 else None

    path = archive.case("colonyos_server").path
    with Server(
        path, "--host", "127.0.0.1", COLONIES_STALE_EXECUTOR_DURATION=str(FOREVER)
    ) as server:
        yield call


def run_next(call):
    """Complete the next process, and return its function and its input or arguments."""
    process = call("worker", "assignprocess", colonyname="dev", timeout=DEADLINE)
    call("worker", "closesuccessful", processid=process["processid"], out=[])
    return process["spec"]["funcname"], process["in"] or process["spec"]["args"] or []


@each_store("colonyos server")
def test_clients_keep_their_keys_and_work_continues(archive, call):
    stored = archive.case("colonyos_server").manifest
    for caller, type, fields, expected in stored["questions"]:
        assert_includes(call(caller, type, **fields), expected, type)
    call("pending", "assignprocess", status=403, colonyname="dev", timeout=1)
    assert run_next(call) == ("urgent", [])
    assert run_next(call) == ("plain", [1])

    call("worker", "closesuccessful", processid=stored["running"], out=["result"])
    assert run_next(call) == ("third", ["result"])
    assert call("user", "getprocessgraph", processgraphid=stored["graph"])["state"] == SUCCESS

    call("user", "packgenerator", generatorid=stored["generator"], arg="new")
    assert run_next(call) == ("generated", ["old", "new"])
    call("user", "runcron", cronid=stored["cron"])
    assert run_next(call) == ("by cron", [])
