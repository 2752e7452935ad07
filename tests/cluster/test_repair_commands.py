"""`velocity cluster check`, `position`, `resync`, `settings` and `transfer-leader`."""

import json
import sys

import pytest

import velocity
from support.cluster.clusters import Cluster
from support.waiting import eventually
from velocity.py.tools.cli import main


@pytest.fixture
def cluster(tmp_path):
    with Cluster(tmp_path, timeout=30) as cluster:
        cluster.nodes["n1"].create_collection("jobs", consistency="strong").put("a", {"n": 1})
        yield cluster


@pytest.fixture
def run(cluster, capsys):
    """Run an action of the cluster command on n1, and return its exit code and output."""

    def run(*arguments):
        code = main(["cluster", *arguments, "--connect", cluster.addresses["n1"]])
        return code, *capsys.readouterr()

    return run


def statuses(lines):
    return {each["node_id"]: each["status"] for each in map(json.loads, lines.splitlines())}


def test_check_prints_lines_or_a_table(run, monkeypatch):
    code, out, err = run("check")
    rows = [line.split() for line in out.splitlines()]
    assert (code, err) == (0, "")
    assert rows == [[name, "ok", *rows[0][2:]] for name in ("n1", "n2", "n3")]
    monkeypatch.setattr(sys.stdout, "isatty", lambda: True)
    monkeypatch.setenv("NO_COLOR", "1")
    assert run("check")[1].split()[:5] == ["node", "status", "index", "checksum", "detail"]


def test_settings_are_shown_and_changed(run):
    assert json.loads(run("settings", "--quorum-size", "3", "--json")[1])["quorum_size"] == 3
    code, _, err = run("settings", "--replication-factor", "2")
    assert code and "quorum_size" in err
    assert "replication_factor: 3\n" in run("settings", "--replication-factor", "3")[1]
    run("settings", "--quorum-size", "majority", "--replication-factor", "auto")
    shown = "replication_factor: auto\nquorum_size: majority\ndefault_consistency: strong\n"
    assert run("settings") == (0, shown, "")


def test_position_of_a_running_node(cluster, run):
    before = cluster.nodes["n1"].cluster.position()
    shown = json.loads(run("position", "--json")[1])
    assert (shown["node_id"], shown["cluster_id"]) == ("n1", before.cluster_id)
    assert shown["index"] >= before.index and not shown["diverged"]


def test_check_finds_a_diverged_node_and_resync_repairs_it(cluster, run, tmp_path):
    assert cluster.nodes["n3"]["jobs"]["a"]["n"] == 1
    run("transfer-leader", "n1")
    cluster.stop("n3")
    cluster.nodes["n1"]["jobs"].put("b", {})  # beyond the last position that n3 has reported
    code, out, err = run("check", "--json")
    assert (code, statuses(out)) == (3, {"n1": "ok", "n2": "ok", "n3": "unreachable"})
    assert "could not be compared: n3" in err

    with velocity.open(tmp_path / "n3/replicated") as replica:
        replica["jobs"].put("a", {"n": 2})
    cluster.start("n3")
    eventually(lambda: statuses(run("check", "--json")[1])["n3"] == "diverged")
    code, _, err = run("check")
    assert code == 1 and "diverged: n3. Rebuild each with `velocity cluster resync NODE`" in err

    assert run("resync", "n3")[:2] == (0, "node n3 has been rebuilt\n")
    assert cluster.nodes["n3"]["jobs"]["a"]["n"] == 1
    eventually(lambda: run("check")[0] == 0)


def test_transfer_leader(cluster, run):
    target = "n3" if cluster.nodes["n1"].cluster.leader() == "n2" else "n2"
    assert run("transfer-leader", target)[:2] == (0, f"the leader is {target}\n")
    code, out, _ = run("transfer-leader", "--json")
    assert code == 0 and json.loads(out)["leader"] in set(cluster.nodes) - {target}
    for action in ("transfer-leader", "resync"):
        code, _, err = run(action, "n9")
        assert code == 1 and "'n9' is not a member" in err
