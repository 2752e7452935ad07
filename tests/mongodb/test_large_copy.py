"""A live move under a memory limit, with a failover of a shard and a kill of the copy.

`make large-copy` runs it with five million documents.
"""

import json
import os
import signal
import sys
import time
from contextlib import ExitStack
from itertools import zip_longest

import pymongo
import pytest

import velocity
from support.capped import CAP, Capped
from support.copying import MARKER, changing
from support.mongodb import TIMEOUT, new_servers
from support.waiting import DEADLINE, eventually
from velocity.py.tools.copying.checkpoint import Checkpoint

pytestmark = [pytest.mark.slow, pytest.mark.skipif(sys.platform != "linux", reason="needs Linux")]

DOCUMENTS = int(os.environ.get("VELOCITY_TEST_DOCUMENTS", "100000"))


def write(items, rng) -> list[str]:
    """Update hot documents, and insert, replace and delete others. Return the written ids."""
    cold = [f"{rng.randrange(DOCUMENTS * 11 // 10):08}" for _ in range(3)]
    hot = [f"{n:08}" for n in range(5)]
    for id in cold[1:] + 20 * hot:
        items.put(id, {"n": rng.random()})
    items.delete(cold[0])
    return cold + hot


def wait_until(what, copy, target, condition):
    """Each new checkpoint renews the deadline."""
    start = time.monotonic()
    while not condition():
        last = checkpoint(target)
        eventually(lambda at=last: checkpoint(target) != at or copy.poll() or condition(), 0.3)
        assert copy.poll() is None, copy.log
    print(f"{what} after {time.monotonic() - start:.0f} s, peak {copy.peak / 1e6:.0f} MB")


def checkpoint(target) -> Checkpoint | None:
    entry = target[MARKER].get("items") if MARKER in target else None
    return entry and Checkpoint.decode(entry["checkpoint"])


def copied(target) -> int:
    saved = checkpoint(target)
    return 0 if not saved else DOCUMENTS if saved.is_verifying else saved.documents


def primary(servers, port) -> int:
    with servers.client(port) as client:
        return int(client.admin.command("hello")["primary"].rpartition(":")[2])


def check_stored(items, stored) -> None:
    """Compare with what the driver reads."""
    for ours, theirs in zip_longest(
        items.scan(), stored.find(sort=[("_id", 1)], batch_size=10_000)
    ):
        metadata = theirs.pop("_v")
        assert theirs == {"_id": ours.id, **ours.to_dict()}
        assert [metadata.get(name, 0) for name in "vcme"] == [ours.version, *ours._times]


@pytest.mark.timeout(4 * DEADLINE + DOCUMENTS / 1000)
def test_a_live_move_survives_a_failover_and_a_kill(tmp_path):
    with new_servers() as servers, velocity.open(tmp_path) as source:
        url = f"mongodb://{servers.sharded_cluster(replicas=3)}/shop"
        items = source.create_collection("items")
        for start in range(0, DOCUMENTS, 10_000):
            numbers = range(start, min(start + 10_000, DOCUMENTS))
            items.put_many((f"{n:08}", {"n": n}) for n in numbers)
        command = "copy", tmp_path, url, "--follow", "--json"
        with velocity.connect(url, timeout=TIMEOUT) as target, ExitStack() as writers:
            live = writers.enter_context(changing(lambda rng: write(items, rng), 0.1))
            with Capped(*command) as copy:
                wait_until("started", copy, target, lambda: copied(target))
                servers.kill(primary(servers, servers.shards["shard1"]))
                enough = min(max(copied(target) + 10_000, DOCUMENTS // 2), DOCUMENTS)
                wait_until("halfway", copy, target, lambda: copied(target) >= enough)
                assert copy.peak < CAP
                copy.kill()
            with Capped(*command) as copy:
                wait_until("resumed and caught up", copy, target, lambda: "caught up" in copy.log)
                writers.close()
                copy.send_signal(signal.SIGINT)
                assert copy.wait(DEADLINE) == 0, copy.log
                assert copy.peak < CAP
                report = json.loads(copy.stdout.read())
            assert report["written"] <= DOCUMENTS - enough + 2 * len(live)
            assert list(target) == ["items"]
            shards = target.stats().extra["shard_documents"]
            assert len(shards) == 2 and all(shards.values())
            name = target._backend.source_of(target._handle("items")).definition.stored_name
        with pymongo.MongoClient(url) as client:
            check_stored(items, client["shop"][name])
