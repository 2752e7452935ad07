"""The ways out of a cluster that release 0.3.0 has left suspended for lack of disk space."""

import contextlib
import re
import shlex
import shutil
import subprocess

import pytest

import velocity
from support.cluster.clusters import Cluster
from support.cluster.guide import commands
from support.cluster.volumes import accepts_again, load, resize, volumes, write_matches
from support.waiting import DEADLINE, eventually
from velocity.py.tools.cli import main

pytestmark = pytest.mark.slow

[DELETE_RESERVES] = commands("cluster-recovery", "All nodes are suspended")


def stop_all(cluster):
    for name in list(cluster.nodes):
        cluster.stop(name)


def test_the_way_out_after_a_write_that_no_node_can_apply(tmp_path, capsys):
    with volumes(tmp_path, 32, 32), Cluster(tmp_path, 2, timeout=DEADLINE) as cluster:
        db = cluster.nodes["n1"]
        files = load(db, 20)
        cluster.nodes["n2"].create_collection("own", consistency="local").put("a", {})
        with pytest.raises(velocity.UnavailableError, match="suspended"):
            db._backend.node.write(write_matches(files, {}, {"n": 1}), DEADLINE)
        stop_all(cluster)

        recover = ["cluster", "recover", "-d", str(tmp_path / "n1")]
        assert main(recover) != 0
        assert (
            main([*recover, *re.findall(r"--skip-entry \S+", capsys.readouterr().err)[0].split()])
            == 0
        )
        files = cluster.start("n1")["files"]
        for part in ("journal", "replicated", "eventual"):
            shutil.rmtree(tmp_path / "n2" / part)
        other = cluster.join("n2", "n1")
        assert len(other["files"]) == 20 * 64 and "a" in other["own"]
        assert files.count({"n": 1}) == 0 and files.delete_where({}) == 20 * 64
        cluster.agree()


def test_the_way_out_after_the_raft_log_has_filled_the_disks(tmp_path):
    with volumes(tmp_path, 2048, 2048), Cluster(tmp_path, 2, timeout=DEADLINE) as cluster:
        load(cluster.nodes["n1"], 12)  # the logs keep all of it, as those of 0.3.0 do
        cluster.agree()
        stop_all(cluster)
        for name in cluster.addresses:
            resize(tmp_path / name, shutil.disk_usage(tmp_path / name).used)
            command = shlex.split(DELETE_RESERVES.replace("data", name))
            subprocess.run(command, cwd=tmp_path, check=True, timeout=DEADLINE)
        db, _ = map(cluster.start, cluster.addresses)
        accepts_again(eventually(lambda: available(db, "files")))
        assert len(db["files"]) == 13 * 64


def available(db, name):
    with contextlib.suppress(velocity.UnavailableError):
        return len(db[name]) and db[name]
