"""The end-to-end benchmark of ColonyOS servers."""

import ssl
import subprocess
import sys
from contextlib import closing

import pytest

pytest.importorskip("httptools")

from bench import page, report  # noqa: E402
from bench.colonyos.client import Identity  # noqa: E402
from bench.colonyos.end_to_end.measure import KEY_VARIABLE, TLS_LOAD  # noqa: E402
from bench.colonyos.end_to_end.servers import Server, own_server  # noqa: E402
from bench.colonyos.end_to_end.tls import Certificate  # noqa: E402
from bench.colonyos.end_to_end.workflows import SHAPES  # noqa: E402
from bench.harness.timing import WrongAnswerError  # noqa: E402
from bench.tests.printed import wrong_ratios  # noqa: E402
from velocity.py.tools.cli.admin.certificates import make_certificates  # noqa: E402

SMALL = ["--only=colonyos-server", "--documents=1000", "--block-ms=0.1"]
BUSY_CHILD = """
import subprocess, sys
subprocess.run([sys.executable, "-c", "import time\\nwhile time.process_time() < 0.3: pass"])
print(flush=True)
input()
"""


@pytest.fixture
def certificate(tmp_path):
    make_certificates(str(tmp_path), {"api": ["127.0.0.1"], "other": ["127.0.0.1"]})
    return Certificate.in_directory(tmp_path)


def test_running_servers_are_measured_and_left_empty(tmp_path, certificate, capsys, monkeypatch):
    owner = Identity()
    monkeypatch.setenv(KEY_VARIABLE, owner.key)
    with (
        own_server(tmp_path / "plain", owner) as plain,
        own_server(tmp_path / "tls", owner, certificate) as tls,
    ):
        peers = ["--colonyos", plain.url, "--colonyos-pids", str(*plain.pids)]
        peers += ["--colonyos-tls", tls.url, "--colonyos-tls-pids", str(*tls.pids)]
        peers += ["--colonyos-certs", str(tmp_path)]
        assert report.main([*SMALL, *peers, "--dir", str(tmp_path)]) == 0
        for server in plain, tls:
            with closing(server.connect()) as client:
                assert client.call(owner, "getcolonies") == []
    output = capsys.readouterr().out
    assert output.count("| VelocityDB |") == output.count("| ColonyOS |") == 6
    assert f"| {TLS_LOAD} | VelocityDB |" in output
    assert all(f"| {shape} |" in output for shape in SHAPES)
    assert wrong_ratios(output) == []
    page.check_rounds(output)


def test_each_request_with_tls_has_a_full_handshake(tmp_path, certificate):
    owner, sockets = Identity(), []
    with own_server(tmp_path / "data", owner, certificate) as server:
        client = server.connect()
        for _ in range(3):
            client.send(owner.envelope("getcolonies"))
            sockets.append(client.connection.sock)
            assert isinstance(sockets[-1], ssl.SSLSocket)
            assert not sockets[-1].session_reused
            assert client.receive() == []
            assert sockets[-1].fileno() == -1  # closed
    assert len(set(sockets)) == 3


def test_a_server_with_another_certificate_is_rejected(tmp_path, certificate):
    other = certificate._replace(cert=tmp_path / "other.pem", key=tmp_path / "other.key")
    with own_server(tmp_path / "data", Identity(), other) as server:
        expected = Server(server.url, server.owner, server.pids, certificate)
        with closing(expected.connect()) as client, pytest.raises(WrongAnswerError, match="same"):
            client.call(server.owner, "getcolonies")


def test_section_is_skipped_without_a_server(capsys):
    assert report.main(SMALL) == 0
    assert "skipped: requires --colonyos" in capsys.readouterr().err


def test_cpu_time_includes_children_that_have_exited():
    pipes = {"stdin": subprocess.PIPE, "stdout": subprocess.PIPE}
    with subprocess.Popen([sys.executable, "-c", BUSY_CHILD], **pipes) as parent:
        parent.stdout.readline()
        assert Server("", None, (parent.pid,)).cpu_seconds() >= 0.25
        parent.communicate(b"\n")
