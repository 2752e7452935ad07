"""`velocity colonyos serve` as a process: first start, TLS, metrics and shutdown."""

import os
import re
import shutil
import signal
import socket
import ssl
from contextlib import closing, suppress
from http.client import HTTPConnection, HTTPSConnection
from pathlib import Path
from urllib.parse import urlsplit

import pytest

from bench.colonyos.client import Client, ErrorReply, Identity
from support.certificates import Authority
from support.colonyos.programs import Server, add_colony, node_flags, three_servers
from support.colonyos.sites import COLONY, spec
from support.waiting import DEADLINE, eventually, receive
from velocity import Config, __version__, connect
from velocity.py.colonyos.adapter import ColonyOSAdapter
from velocity.py.colonyos.server.server_key import KEY_FILE
from velocity.py.tools.cli import main

TROUBLE = re.compile("Traceback|Warning|Error")


def metrics_of(server) -> dict[str, float]:
    address = urlsplit(server.ready["page"]).netloc
    with closing(HTTPConnection(address, timeout=DEADLINE)) as connection:
        connection.request("GET", "/metrics")
        lines = connection.getresponse().read().decode().splitlines()
    samples = (line.rpartition(" ") for line in lines if not line.startswith("#"))
    return {name.replace("velocity_colonyos_", ""): float(value) for name, _, value in samples}


@pytest.mark.slow
def test_first_start_and_restart(tmp_path):
    directory = tmp_path / "data"
    with Server(directory) as server:
        key = Path(server.ready["key_file"])
        owner = Identity(key.read_text().strip())
        assert (key, owner.id) == (directory / KEY_FILE, server.ready["server_id"])
        add_colony(server.connect(), owner)
        assert __version__ in server.connect().call(owner, "version")["buildversion"]
        assert main(["backup", "--connect", *server.ready["addresses"], f"{tmp_path}/b.vdb"]) == 0
        with connect(*server.ready["addresses"]) as db:  # how the manual replaces a lost key
            site, new = ColonyOSAdapter(db), Identity()
            site.set_server_id(site.get_server_id(), new.id)
            server.connect().call(new, "changeserverid", serverid=owner.id)
        log = server.stop()
    assert f"COLONIES_SERVER_PORT={server.port} " in log and f"$(cat {key})" in log
    assert owner.key not in log + str(server.ready)
    assert main(["verify", "-d", str(directory)]) == 0
    with Server(directory, "--storage-mode=hybrid", COLONIES_SERVER_ID=Identity().id) as server:
        assert server.connect().call(owner, "getcolonies")[0]["name"] == COLONY
        log = server.stop()
    assert server.ready["server_id"] == owner.id
    assert "warning:" not in log and "PRVKEY" not in log


@pytest.mark.slow
def test_a_directory_of_the_adapter_is_served_once_it_is_unlocked(tmp_path):
    with ColonyOSAdapter(Config(tmp_path)), Server(tmp_path) as refused:
        (line,) = refused.stderr.read().splitlines()
        assert refused.returncode != 0 and "Stop that process" in line
        assert f"process {os.getpid()}" in line and "share" not in line.replace(str(tmp_path), "")
        assert not list(tmp_path.glob("*key*"))
    with Server(tmp_path) as server:
        assert server.ready["key_file"]


@pytest.mark.slow
def test_metrics_and_graceful_shutdown(tmp_path):
    owner = Identity()
    flags = "--http", "127.0.0.1:0", "--sync-writes"
    with Server(tmp_path, *flags, COLONIES_SERVER_ID=owner.id) as server:
        idle, polling = server.connect(), server.connect()
        _, executor = add_colony(idle, owner)
        idle.call(executor, "submitfuncspec", spec=spec(executortype="other"))
        with pytest.raises(ErrorReply):
            idle.call(executor, "invented")
        polling.send(executor.envelope("assignprocess", colonyname=COLONY, timeout=3600))
        eventually(lambda: metrics_of(server)["waiting_executors"] == 1)
        metrics = metrics_of(server)
        assert metrics['requests_total{status="200",type="submitfuncspecmsg"}'] == 1
        assert metrics['requests_total{status="403",type="unknown"}'] == 1
        assert metrics['request_seconds_count{type="addcolonymsg"}'] == 1
        assert metrics['processes{state="waiting"}'] == 1
        assert metrics["connections"] == 2
        assert metrics["velocity_documents"] > 0

        body = executor.envelope("submitfuncspec", spec=spec())
        uploading = server.connect()
        headers = {"Content-Length": str(len(body)), "Expect": "100-continue"}
        uploading.connection.request("POST", "/api", headers=headers)
        assert b" 100 " in receive(uploading.connection.sock)
        server.terminate()
        with pytest.raises(ErrorReply):
            polling.receive()
        assert receive(idle.connection.sock) == b""
        uploading.connection.send(body)
        assert uploading.receive()["state"] == 0
        log = server.stderr.read()
    assert server.returncode == 0 and not TROUBLE.search(log), log


@pytest.mark.slow
def test_tls_without_client_certificates_and_with_renewal(tmp_path):
    pytest.importorskip("cryptography")
    authority = Authority(tmp_path / "tls", "old", "new")
    old, new = authority.tls("old"), authority.tls("new")
    trust = ssl.create_default_context(cafile=old.ca)
    variables = {"COLONIES_TLS": "true", "COLONIES_TLSCERT": old.cert, "COLONIES_TLSKEY": old.key}

    with Server(tmp_path / "data", COLONIES_SERVER_ID=Identity().id, **variables) as server:

        def secure():
            connection = HTTPSConnection("127.0.0.1", server.port, timeout=DEADLINE, context=trust)
            assert Client(connection).call(Identity(), "getserverinfo")["backends"][0]["tls"]
            return closing(connection)

        def served_name():
            with secure() as connection:
                return connection.sock.getpeercert()["subject"][-1][0][1]

        assert server.ready["url"].startswith("https://") and served_name() == "old"
        for garbage in (b"GET / HTTP/1.1\r\n\r\n", b"\x16\x03\x01\x00\x05hello", b"\x16"):
            with socket.create_connection(("127.0.0.1", server.port), DEADLINE) as peer:
                peer.sendall(garbage)
                with suppress(OSError):
                    peer.shutdown(socket.SHUT_WR)
                    receive(peer)
        with secure() as connection, suppress(ConnectionError):
            os.write(connection.sock.fileno(), b"\x17\x03\x03\x00\x20" + bytes(32))
            with socket.socket(fileno=os.dup(connection.sock.fileno())) as plain:
                receive(plain)
        shutil.copy(new.cert, old.cert)  # its key is still missing
        server.send_signal(signal.SIGHUP)
        for line in iter(server.stderr.readline, ""):
            assert not TROUBLE.search(line)
            if "the previous certificate stays in use" in line:
                break
        assert served_name() == "old"
        os.replace(new.key, old.key)
        assert served_name() == "new"
        with secure(), socket.create_connection(("127.0.0.1", server.port), DEADLINE):
            assert not TROUBLE.search(server.stop())


@pytest.mark.slow
def test_one_key_wins_when_three_servers_start_together(tmp_path):
    with three_servers(tmp_path) as servers:
        (key,) = tmp_path.glob(f"*/{KEY_FILE}*")
        owner = Identity(key.read_text().strip())
        assert {each.ready["server_id"] for each in servers.values()} == {owner.id}
        printing = [name for name, each in servers.items() if "PRVKEY" in each.stop()]
        assert printing == [key.parent.name]
    assert main(["verify", "-d", str(key.parent)]) == 0


@pytest.mark.slow
def test_a_node_without_a_majority_waits_and_can_be_stopped(tmp_path):
    (config := tmp_path / "config.toml").write_text("timeout = 0.1")
    with Server(tmp_path / "n1", "--config", config, *node_flags()["n1"]) as server:
        assert "waiting for the cluster" in server.stderr.readline()
        server.stop()
        assert server.stdout.read() == ""
    with Server(tmp_path / "n1") as single:
        assert "directory of a cluster node. Pass its --node-id" in single.stderr.read()
        assert single.returncode == 2


@pytest.mark.slow
def test_sighup_is_applied_while_a_node_waits_for_its_cluster(tmp_path):
    (config := tmp_path / "config.toml").write_text("timeout = 0.1")
    (token := tmp_path / "token").write_text("old")
    flags = "--config", config, "--http", "127.0.0.1:0", "--http-token", token
    with Server(tmp_path / "n1", *flags, *node_flags()["n1"]) as server:
        eventually(lambda: "waiting for the cluster" in server.stderr.readline())
        token.write_text("new")
        server.send_signal(signal.SIGHUP)
        eventually(lambda: "reloaded the token" in server.stderr.readline())
        server.stop()
        assert server.stdout.read() == ""
