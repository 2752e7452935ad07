"""Trust anchors, and the renewals that a server, a client or an HTTP endpoint rejects."""

import socket
import ssl
import subprocess
import sys

import pytest

import velocity
from support.certificates import HOST
from support.cluster.deployment import VELOCITY, environment_for, tls_flags
from support.issuers import CLIENT, DAY, SERVER, Issued, authority
from support.processes.programs import Program
from support.waiting import DEADLINE, eventually
from velocity import UnavailableError

pytestmark = pytest.mark.unsampled

ROOT, OTHER = authority("root"), authority("other")
OURS, THEIRS = authority("database", ROOT), authority("laptops", ROOT)


def presented(address: str, tls: velocity.TLSConfig) -> bytes:
    """Return the certificate that a server presents to this client, which must accept it."""
    port = int(address.partition("/#")[0].rpartition(":")[2])
    with (
        socket.create_connection((HOST, port), DEADLINE) as plain,
        tls.for_client().wrap_socket(plain, server_hostname=HOST) as secured,
    ):
        return ssl.DER_cert_to_PEM_cert(secured.getpeercert(binary_form=True)).encode()


@pytest.fixture
def app(tmp_path):
    return Issued("app", OURS).install(tmp_path / "app", ROOT.pem + OTHER.pem)


@pytest.fixture
def db():
    with velocity.open() as opened:
        yield opened


@pytest.mark.usefixtures("tls_mode")
def test_an_intermediate_ca_is_a_trust_anchor(db, tmp_path):
    def files(name, issuer):
        return Issued(name, issuer).install(tmp_path / name, OURS.pem)

    with velocity.serve(db, f"{HOST}:0", tls=files("server", OURS)) as server:
        velocity.connect(*server.addresses, tls=files("app", OURS)).close()
        with pytest.raises(UnavailableError, match="rejected the client's certificate"):
            velocity.connect(*server.addresses, tls=files("admin", THEIRS))
    with (
        velocity.serve(db, f"{HOST}:0", tls=files("impostor", THEIRS)) as server,
        pytest.raises(UnavailableError, match="not trusted"),
    ):
        velocity.connect(*server.addresses, tls=files("app", OURS))


UNUSABLE = {
    "expired on": lambda: Issued("server", OURS, valid=(-9 * DAY, -DAY)),
    "not valid before": lambda: Issued("server", OURS, valid=(DAY, 9 * DAY)),
    "usage serverAuth": lambda: Issued("server", OURS, usages=[CLIENT]),
    "lacks its chain": lambda: Issued("server", OURS).without_chain(),
    "has expired": lambda: Issued("server", authority("late", ROOT, valid=(-9 * DAY, -DAY))),
    "not valid for '127.0.0.1'": lambda: Issued("server", OURS, hosts=["db.example"]),
}


@pytest.mark.usefixtures("tls_mode")
@pytest.mark.parametrize("clients_ca", [ROOT, OTHER], ids=["one CA", "a CA for clients"])
def test_a_server_rejects_unusable_renewals(db, tmp_path, caplog, clients_ca):
    first = Issued("server", OURS, hosts=[HOST, "db.example"])
    tls = first.install(tmp_path / "server", clients_ca.pem)
    app = Issued("app", clients_ca).install(tmp_path / "app", ROOT.pem)
    unusable = dict(UNUSABLE)
    if clients_ca is ROOT:
        unusable["an issuer in tls.ca"] = lambda: Issued("server", OTHER)
    with velocity.serve(db, f"{HOST}:0", tls=tls) as server:
        for cause, issue in unusable.items():
            issue().install(tmp_path / "server")
            assert presented(*server.addresses, app) == first.pem
            check = db.health().checks["certificate"]
            assert check.startswith("warning") and cause in check
            assert cause in caplog.text
        renewed = Issued("renamed", THEIRS, usages=[SERVER])
        renewed.install(tmp_path / "server")
        assert presented(*server.addresses, app) == renewed.pem
        assert db.health().checks["certificate"].startswith("ok")


def test_a_renewal_keeps_one_of_the_hosts(db, tmp_path):
    def check_with(*hosts):
        Issued("server", OURS, hosts=hosts).install(tmp_path)
        return db.health().checks["certificate"]

    tls = Issued("server", OURS, hosts=["a.example", "b.db.example"]).install(tmp_path, ROOT.pem)
    with velocity.serve(db, f"{HOST}:0", tls=tls):
        assert "none of the previous hosts: a.example, b.db" in check_with("c.example")
        assert check_with("*.db.example").startswith("ok")
        assert check_with("*.db.example", "c.example").startswith("ok")


def test_an_expired_certificate_is_replaced_only_by_a_usable_one(db, app, tmp_path):
    tls = UNUSABLE["expired on"]().install(tmp_path, ROOT.pem)
    with velocity.serve(db, f"{HOST}:0", tls=tls) as server:
        Issued("server", OTHER).install(tmp_path)
        assert "an issuer in tls.ca" in db.health().checks["certificate"]
        (renewed := Issued("server", OURS)).install(tmp_path)
        assert presented(*server.addresses, app) == renewed.pem


@pytest.mark.slow
def test_an_early_renewal_is_used_once_it_is_valid(db, app, tmp_path):
    tls = Issued("server", OURS).install(tmp_path, ROOT.pem)
    with velocity.serve(db, f"{HOST}:0", tls=tls) as server:
        (early := Issued("server", OURS, valid=(2, 90 * DAY))).install(tmp_path)
        eventually(lambda: presented(*server.addresses, app) == early.pem, every=0.1)


def test_a_server_may_stop_trusting_its_own_issuer(db, app, tmp_path):
    tls = Issued("server", OURS).install(tmp_path, ROOT.pem)
    with velocity.serve(db, f"{HOST}:0", tls=tls) as server:
        tls.ca.write_bytes(OTHER.pem)
        with pytest.raises(UnavailableError, match="rejected the client's certificate"):
            velocity.connect(*server.addresses, tls=app)
        assert db.health().checks["certificate"].startswith("ok")


@pytest.mark.usefixtures("tls_mode")
def test_a_client_keeps_its_previous_certificate(db, app, tmp_path, caplog):
    tls = Issued("server", OURS).install(tmp_path, ROOT.pem)
    with (
        velocity.serve(db, f"{HOST}:0", tls=tls) as server,
        velocity.connect(*server.addresses, tls=app) as client,
    ):
        Issued("app", OURS, usages=[SERVER]).install(app.ca.parent)
        queue = client.queue("jobs")  # its renewals have connections of their own
        with client.create_collection("c").watch(), client["c"].watch():
            queue.put({})
        assert "usage clientAuth" in caplog.text and "connection closed" not in caplog.text


@pytest.mark.slow
def test_the_console_rejects_unusable_renewals(app, tmp_path):
    first = Issued("server", OURS)
    tls = first.install(tmp_path / "server", ROOT.pem)
    command = [*VELOCITY, "serve", "-d", tmp_path / "data", *tls_flags(tls)]
    command += ["--listen", f"{HOST}:0", "--http", f"{HOST}:0"]
    output = {"stdout": subprocess.PIPE, "stderr": subprocess.PIPE, "text": True}
    with Program(command, env=environment_for(sys.executable), **output) as process:
        try:
            url = process.stdout.readline().split()[2]
            for issue in UNUSABLE.values():
                issue().install(tmp_path / "server")
                assert presented(url, app) == first.pem
            (renewed := Issued("server", OTHER)).install(tmp_path / "server")
            assert presented(url, app) == first.pem
            tls.ca.write_bytes(ROOT.pem + OTHER.pem)
            assert presented(url, app) == renewed.pem
        finally:
            process.terminate()
        logged = process.communicate()[1].splitlines()
    for cause in UNUSABLE:
        assert any("web console: the previous" in line and cause in line for line in logged)
