"""What a server has acknowledged survives kill -9, and with sync_writes a power loss."""

import errno
import random
from concurrent.futures import ThreadPoolExecutor
from contextlib import closing, suppress
from http.client import HTTPException

import pytest

from bench.colonyos.client import ErrorReply, Identity
from support.colonyos.programs import Server, add_colony
from support.colonyos.sites import COLONY, connect, open_site, spec, status_of
from support.crash.disk import Disk, watched
from support.crash.power_loss import power_loss
from support.faults import fault
from support.waiting import DEADLINE, attempts, eventually
from velocity import Config, StorageError
from velocity.colonyos import SUCCESS
from velocity.py.colonyos.adapter import ColonyOSAdapter
from velocity.py.colonyos.storage.collections import SITE_LEVELS


class Ledger:
    """The ids of the processes whose submission and whose result have been acknowledged."""

    def __init__(self):
        self.submitted, self.closed = [], []

    def run_one(self, client, executor):
        self.submitted.append(client.call(executor, "submitfuncspec", spec=spec())["processid"])
        id = client.call(executor, "assignprocess", colonyname=COLONY, timeout=60)["processid"]
        client.call(executor, "closesuccessful", processid=id, out=[id])
        self.closed.append(id)

    def check(self, directory):
        with ColonyOSAdapter(Config(directory), consistency=SITE_LEVELS) as adapter:
            assert all(map(adapter.get_process_by_id, self.submitted))
            for id in self.closed:
                process = adapter.get_process_by_id(id)
                assert (process.state, process.output) == (SUCCESS, [id])


@pytest.mark.slow
def test_acknowledged_work_survives_a_kill_under_load(tmp_path):
    owner, ledger, executor = Identity(), Ledger(), None

    def load(port):
        with closing(connect(port)) as client, suppress(ConnectionError, HTTPException):
            for _ in attempts():
                ledger.run_one(client, executor)

    for round in range(1, 5):
        with ThreadPoolExecutor() as pool, Server(tmp_path, COLONIES_SERVER_ID=owner.id) as server:
            executor = executor or add_colony(server.connect(), owner)[1]
            loads = [pool.submit(load, server.port) for _ in range(4)]
            goal = len(ledger.closed) + 20 * round
            eventually(lambda: len(ledger.closed) >= goal or any(f.done() for f in loads))  # noqa: B023
        for each in loads:
            each.result(DEADLINE)
        assert len(ledger.closed) >= goal
        ledger.check(tmp_path)


def test_with_sync_writes_acknowledged_work_survives_a_power_loss(tmp_path):
    (directory := tmp_path / "data").mkdir()
    config = Config(directory, storage_mode="persistent", sync_writes=True, flush_interval=3600)
    ledger = Ledger()
    with (
        watched(Disk(directory)) as disk,
        ColonyOSAdapter(config, consistency=SITE_LEVELS) as adapter,
        open_site(adapter) as site,
    ):
        ledger.run_one(site, site.executor)
        image = disk.image()
    for seed in range(4):
        (after := tmp_path / str(seed)).mkdir()
        for name, content in power_loss(image, random.Random(seed))[0].items():
            (after / name).write_bytes(content)
        ledger.check(after)


def test_a_failed_sync_is_not_acknowledged_and_fails_the_health_check(tmp_path):
    adapter = ColonyOSAdapter(Config(tmp_path, storage_mode="persistent", sync_writes=True))
    with open_site(adapter) as site:
        with fault("sync", errno.EIO):
            assert status_of(site, site.user, "submitfuncspec", spec=spec()) >= 500
        client = site.connect()
        client.connection.request("GET", "/health")
        with pytest.raises(ErrorReply, match=r"503.*failed"):
            client.receive()
    with pytest.raises(StorageError):
        adapter.close()
