"""A cluster that has compacted its Raft log. It is prepared once, and each test gets a copy."""

import contextlib
import shutil
import socket

import pytest

from support.cluster.deployment import retried
from support.cluster.guide import INIT, INIT_CERTS, MEMBERS, NODES, ORDERS, Site
from support.waiting import eventually

WRITES_MAX = 25_000  # a node compacts its log at 20,000 entries
TRANSIENT = shutil.ignore_patterns("*.sock", "*.log")


@pytest.fixture(scope="session")
def addresses():
    """Those of six machines. A socket that never listens reserves each port between the tests."""
    with contextlib.ExitStack() as stack:
        found = {}
        for number in range(1, 7):
            holder = stack.enter_context(socket.socket())
            holder.bind(("", 0))
            holder.setsockopt(socket.SOL_SOCKET, socket.SO_REUSEADDR, 1)
            found[f"n{number}"] = f"127.0.0.1:{holder.getsockname()[1]}"
        yield found


@pytest.fixture(scope="session")
def image(tmp_path_factory, addresses):
    """The stopped cluster of "Starting a cluster". `n3/early` is n3's data before the writes."""
    with Site(tmp_path_factory.mktemp("image"), addresses) as site:
        site.execute(f"{INIT_CERTS} n4=10.0.0.4 n5=10.0.0.5 n6=10.0.0.6")
        site.execute(INIT)
        site.start()
        site.wait_for_voters(3)
        assert site.execute(MEMBERS).stdout.count("alive") == 3
        with site.connect() as db:
            db.create_collection("orders", consistency="strong").create_index("n")
            db.create_collection("notes", consistency="quorum")
            db.create_collection("events", consistency="eventual").put("sent", {})
            db.queue("mail", consistency="strong").put("welcome")
        site.stop("n3")
        shutil.copytree(site.data("n3"), site.directory / "n3/early", ignore=TRANSIENT)
        with site.connect(site.leader()) as db:
            orders = db["orders"]
            for _ in range(WRITES_MAX // ORDERS):
                if min(map(site.log_start, NODES[:2])) > ORDERS:
                    break
                for n in range(ORDERS):
                    retried(lambda n=n: orders.put(f"o{n}", {"n": n}))
        site.start("n3")
        site.verify()
        eventually(lambda: min(map(site.log_start, NODES)) > ORDERS)
        for name in NODES:
            site.stop(name)
    return site.directory


@pytest.fixture
def site(image, addresses, tmp_path):
    """A copy of that cluster, with no node running."""
    shutil.copytree(image, tmp_path, symlinks=True, ignore=TRANSIENT, dirs_exist_ok=True)
    with Site(tmp_path, addresses) as site:
        yield site
    for path in sorted(tmp_path.glob("*.log")):  # shown if the test has failed
        print(f"{path.name}:\n{path.read_text()}")
