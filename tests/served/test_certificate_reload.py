"""Changed certificate files take effect without a restart."""

import shutil
import socket
import subprocess
import sys
import time

import pytest

import velocity
from support.certificates import HOST, Authority
from support.waiting import DEADLINE
from velocity import UnavailableError
from velocity.py.config.tls import endpoint_of
from velocity.py.tls.certificates import reload_certificates

pytestmark = pytest.mark.usefixtures("tls_mode")


@pytest.fixture
def authority(tmp_path):
    return Authority(tmp_path / "certs", "server", "app")


def served_serial(server, tls):
    port = int(server.addresses[0].rpartition(":")[2])
    with (
        socket.create_connection((HOST, port), timeout=DEADLINE) as plain,
        tls.for_client().wrap_socket(plain, server_hostname=HOST) as secured,
    ):
        return secured.getpeercert()["serialNumber"]


def test_a_renewed_certificate_is_served_and_ends_the_alert(authority):
    tls, app = authority.sign("server", days=2), authority.tls("app")
    with (
        velocity.open() as db,
        velocity.serve(db, f"{HOST}:0", tls=tls) as server,
        velocity.connect(*server.addresses, tls=app) as client,
    ):
        before = served_serial(server, app)
        assert "expires on" in client.health().checks["certificate"]
        authority.sign("server")
        assert served_serial(server, app) != before
        assert client.health().checks["certificate"].startswith("ok")


@pytest.mark.unsampled
@pytest.mark.parametrize("fault", ["truncated", "empty", "missing", "mismatched", "truncated ca"])
def test_invalid_files_keep_the_previous_certificate(authority, fault, caplog, tmp_path):
    tls = authority.sign("server", days=2)
    app = Authority(shutil.copytree(authority.directory, tmp_path / "copy")).tls("app")
    with velocity.open() as db, velocity.serve(db, f"{HOST}:0", tls=tls) as server:
        before, old_key = served_serial(server, app), tls.key.read_bytes()
        second_user = endpoint_of(tls, server=False)
        authority.sign("server")
        path = {"mismatched": tls.key, "truncated ca": tls.ca}.get(fault, tls.cert)
        valid = path.read_bytes()
        path.write_bytes({"mismatched": old_key, "empty": b""}.get(fault, valid[:200]))
        if fault == "missing":
            path.unlink()
        reload_certificates()
        assert served_serial(server, app) == before
        assert caplog.text.count("cannot reload") == 1 and second_user.error
        check = db.health().checks["certificate"]
        assert "expires on" in check and "cannot reload" in check
        path.write_bytes(valid)
        assert served_serial(server, app) != before
        assert db.health().checks["certificate"].startswith("ok")


def test_the_ca_is_rotated_with_a_bundle(authority, tmp_path):
    new = Authority(tmp_path / "new", "server", "app")
    client_files = Authority(shutil.copytree(authority.directory, tmp_path / "client"))
    old = Authority(shutil.copytree(authority.directory, tmp_path / "old"))
    old_ca, new_ca = (each.tls("app").ca.read_bytes() for each in (old, new))
    ours, theirs = authority.tls("server"), client_files.tls("app")
    with (
        velocity.open() as db,
        velocity.serve(db, f"{HOST}:0", tls=ours) as server,
        velocity.connect(*server.addresses, tls=theirs) as client,
    ):
        jobs = db.create_collection("jobs")

        def new_connection_works():
            with client["jobs"].watch() as first, client["jobs"].watch() as second:
                jobs.put("a", {})
                assert first.next(DEADLINE).id == second.next(DEADLINE).id == "a"

        for each in (ours, theirs):
            each.ca.write_bytes(old_ca + new_ca)
            new_connection_works()
        for each in (ours, theirs):
            for path in (each.cert, each.key):
                shutil.copy(new.directory / path.name, path)
            new_connection_works()
        for each in (ours, theirs):
            each.ca.write_bytes(new_ca)
            new_connection_works()
        retired = velocity.TLSConfig(ours.ca, old.tls("app").cert, old.tls("app").key)
        with pytest.raises(UnavailableError, match="rejected the client's certificate"):
            velocity.connect(*server.addresses, tls=retired)


@pytest.mark.parametrize("mistake", ["foreign", "expired"])
def test_a_rejected_certificate_fails_without_retries(authority, tmp_path, mistake):
    stranger = Authority(tmp_path / "other", "app").tls("app")
    tls = velocity.TLSConfig(authority.tls("app").ca, stranger.cert, stranger.key)
    with (
        velocity.open() as db,
        velocity.serve(db, f"{HOST}:0", tls=authority.tls("server")) as server,
    ):
        tls = tls if mistake == "foreign" else authority.sign("app", days=-1)
        start = time.monotonic()
        with pytest.raises(UnavailableError, match="rejected the client's certificate"):
            velocity.connect(*server.addresses, tls=tls, timeout=DEADLINE)
        assert time.monotonic() - start < DEADLINE / 2


WITHOUT_CRYPTOGRAPHY = """
import sys
sys.modules["cryptography"] = None
from velocity.py.tools.cli import main
sys.exit(main())
"""
FILES = "--tls-ca ca.pem --tls-cert server.pem --tls-key server.key"


@pytest.mark.slow
@pytest.mark.parametrize(
    "command",
    [
        "cluster init-certs . more",
        f"serve -d data --listen 127.0.0.1:0 {FILES}",
        f"status --connect {{address}} {FILES}",
    ],
    ids=["init-certs", "server", "client"],
)
def test_tls_requires_its_extra(authority, command):
    tls = authority.sign("server", days=2)
    with velocity.open() as db, velocity.serve(db, "127.0.0.1:0", tls=tls) as server:
        arguments = command.format(address=server.addresses[0]).split()
        done = subprocess.run(
            [sys.executable, "-c", WITHOUT_CRYPTOGRAPHY, *arguments],
            cwd=authority.directory,
            capture_output=True,
            text=True,
            timeout=DEADLINE,
        )
    assert done.returncode == 2 and "velocitydb[tls]" in done.stderr
