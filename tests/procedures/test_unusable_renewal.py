"""Nodes keep their certificates if a renewal would cut them off, and apply revocation lists."""

from concurrent.futures import ThreadPoolExecutor

import pytest

from support.cluster.deployment import Deployment, retried, tls_flags
from support.issuers import DAY, SERVER, Issued, authority
from support.waiting import DEADLINE, eventually

pytestmark = pytest.mark.slow

ROOT = authority("root")
OURS, THEIRS = authority("database", ROOT), authority("laptops", ROOT)
UNUSABLE = {
    "expired on": lambda name: Issued(name, OURS, valid=(-9 * DAY, -DAY)),
    "an issuer in tls.ca": lambda name: Issued(name, THEIRS),
    "must have the node id": lambda name: Issued("app", OURS),
    "not valid for '127.0.0.1'": lambda name: Issued(name, OURS, hosts=["db.example"]),
    "usage clientAuth": lambda name: Issued(name, OURS, usages=[SERVER]),
}


def test_a_restarted_node_rejoins_peers_that_have_rejected_renewals(tmp_path):
    with Deployment(tmp_path) as nodes:
        issued = {name: Issued(name, OURS) for name in nodes.addresses}
        files = {
            name: it.install(tmp_path / f"{name}.tls", OURS.pem) for name, it in issued.items()
        }
        nodes.flags = {name: tls_flags(tls) for name, tls in files.items()}
        nodes.tls = Issued("app", OURS).install(tmp_path / "app.tls", OURS.pem)
        nodes.start()
        for name in "n1", "n2":
            with nodes.connect(name) as db:
                files[name].ca.write_bytes(THEIRS.pem)
                assert "an issuer in tls.ca" in db.health().checks["certificate"]
                for cause, issue in UNUSABLE.items():
                    issue(name).install(tmp_path / f"{name}.tls", OURS.pem)
                    check = db.health().checks["certificate"]
                    assert check.startswith("warning") and cause in check
                    assert cause in nodes.log(name)
        nodes.stop("n3")
        nodes.start("n3")
        with nodes.connect("n3") as db:
            retried(lambda: db.create_collection("c", consistency="strong").put("a", {}))
            # Open connections outlast a revocation, so n3 could go on leading n1.
            retried(lambda: db.cluster.transfer_leadership("n1"))

        # The list moves the links of n1 and n2 to the relay, and shuts n3 out.
        for name in "n1", "n2":
            issued[name].install(tmp_path / f"{name}.tls", OURS.pem + OURS.revoking(issued["n3"]))
        nodes.stop("n2")
        nodes.start("n2")
        with nodes.connect("n2") as db:
            retried(lambda: db["c"].put("b", {}))
            eventually(lambda: any("revoked" in (it.error or "") for it in db.cluster.members()))
            assert db.health().checks["certificate"].startswith("ok")


def test_a_node_joins_with_its_previous_certificate(tmp_path):
    with Deployment(tmp_path, 2) as nodes:
        for name in nodes.addresses:
            nodes.flags[name] = tls_flags(
                Issued(name, OURS).install(tmp_path / f"{name}.tls", OURS.pem)
            )
        nodes.tls = Issued("app", OURS).install(tmp_path / "app.tls", OURS.pem)
        with ThreadPoolExecutor(1) as threads:
            joined = threads.submit(nodes.start, "n2", membership=["--join", nodes.addresses["n1"]])
            eventually(lambda: "n2" in nodes.processes and "cannot join" in nodes.log("n2"))
            UNUSABLE["usage clientAuth"]("n2").install(tmp_path / "n2.tls")
            nodes.start("n1", membership=[])
            joined.result(DEADLINE)
        assert len(nodes.members()) == 2
