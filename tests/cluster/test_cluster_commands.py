"""`velocity cluster`, and nodes run by `velocity serve`, with mutual TLS."""

import json
import signal
import subprocess
import sys

import pytest

import velocity
from support.cluster.clusters import ROOT, free_ports
from support.processes.programs import Program
from support.waiting import DEADLINE, eventually
from velocity import ClusterConfig, Config, TLSConfig, VelocityDB
from velocity.py.tools.cli import main


@pytest.fixture
def certificates(tmp_path, capsys):
    made = tmp_path / "certs"
    assert (
        main(
            ["cluster", "init-certs", str(made), "n1=127.0.0.1", "n2=127.0.0.1,localhost", "admin"]
        )
        == 0
    )
    assert capsys.readouterr().out.split()[:3] == ["admin.key", "admin.pem", "ca.key"]
    return made


def files_of(made, name):
    return [str(made / each) for each in ("ca.pem", f"{name}.pem", f"{name}.key")]


def options_of(made, name):
    ca, cert, key = files_of(made, name)
    return ["--tls-ca", ca, "--tls-cert", cert, "--tls-key", key]


@pytest.mark.slow
def test_cluster_commands_list_add_and_remove_nodes(tmp_path, certificates, capsys):
    one, two = (f"127.0.0.1:{port}" for port in free_ports(2))
    arguments = [
        "serve",
        "--node-id",
        "n1",
        "-d",
        str(tmp_path / "n1"),
        "--listen",
        one,
        "--metadata",
        "rack=1",
    ]
    process = Program(
        [sys.executable, "-m", "velocity", *arguments, *options_of(certificates, "n1")],
        cwd=ROOT,
        stdout=subprocess.PIPE,
        stderr=subprocess.PIPE,
        text=True,
    )
    with process:
        try:
            assert process.stdout.readline() == f"ready {one}\n"
            connection_options = ["--connect", one, *options_of(certificates, "admin")]
            tls = TLSConfig(*files_of(certificates, "n2"))
            with VelocityDB(
                Config(tmp_path / "n2", cluster=ClusterConfig("n2", two, join=one, tls=tls))
            ) as db:
                db.create_collection("jobs", consistency="strong").put("a", {})
                assert main(["cluster", "members", *connection_options]) == 0
                assert [line.split()[:2] for line in capsys.readouterr().out.splitlines()] == [
                    ["n1", one],
                    ["n2", two],
                ]
                wrong = ClusterConfig("n3", f"127.0.0.1:{free_ports(1)[0]}", join=one, tls=tls)

                def is_rejected():
                    with pytest.raises(velocity.UnavailableError) as error:
                        VelocityDB(Config(tmp_path / "n3", cluster=wrong, timeout=0.5))
                    return "node 'n3' must be its node id, got 'n2'" in str(error.value)

                eventually(is_rejected)
                assert main(["cluster", "remove", "n3", *connection_options]) == 0
                db.cluster.leave()
            assert main(["cluster", "add", "n4", two, *connection_options]) == 0
            assert main(["cluster", "members", "--json", *connection_options]) == 0
            members = {
                each["node_id"]: each
                for each in map(json.loads, capsys.readouterr().out.splitlines())
            }
            assert members["n1"]["metadata"] == {"rack": "1"} and members["n1"]["role"] == "leader"
            assert members["n1"]["lag"] is None and members["n4"]["lag"] >= 0
            assert [members[name]["state"] for name in ("n2", "n3")] == ["left", "left"]
            assert members["n4"]["address"] == two
            assert main(["cluster", "remove", "n9", *connection_options]) == 1
        finally:
            process.send_signal(signal.SIGTERM)
        assert process.wait(DEADLINE) == 0


def test_certificates_are_never_replaced(certificates, capsys):
    before = (certificates / "ca.key").read_bytes()
    assert main(["cluster", "init-certs", str(certificates), "n1=127.0.0.1", "n5"]) == 2
    assert "n1.pem already exists" in capsys.readouterr().err
    assert not (certificates / "n5.pem").exists()
    assert main(["cluster", "init-certs", str(certificates), "n5=db5.example"]) == 0
    assert (certificates / "ca.key").read_bytes() == before
    assert (certificates / "n5.key").stat().st_mode & 0o777 == 0o600
    for wrong in ("a b", "ca", "n6=a\nb", "n6=x,"):
        assert main(["cluster", "init-certs", str(certificates), wrong]) == 2


@pytest.mark.parametrize(
    ("arguments", "message"),
    {
        ("--peer", "n2=127.0.0.1:9"): "--peer, --join and --metadata require --node-id",
        ("--node-id", "n1"): "Pass --listen HOST:PORT once",
        (
            "--node-id",
            "n1",
            "--listen",
            "127.0.0.1:9",
            "--peer",
            "n2",
        ): "--peer must be NAME=VALUE with a unique name, got 'n2'",
        (
            "--node-id",
            "n1",
            "--listen",
            "127.0.0.1:9",
            "--peer",
            "n1=127.0.0.1:8",
        ): "peers must not include this node ('n1')",
        ("--node-id", "n1", "--listen", "10.0.0.1:9"): "10.0.0.1:9 is not a loopback address",
    }.items(),
)
def test_serve_rejects_invalid_node_options(tmp_path, capsys, arguments, message):
    assert main(["serve", "-d", str(tmp_path / "d"), *arguments]) == 2
    assert message in capsys.readouterr().err
    assert not (tmp_path / "d").exists()
