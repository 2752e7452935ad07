"""TLS settings that the core cannot apply: revocation lists, and contexts that a program makes."""

import re
import ssl

import pytest

import velocity
import velocity.aio
from support.certificates import HOST
from support.issuers import DAY, Issued, authority
from support.waiting import DEADLINE, attempts, run_async
from velocity import ConfigError, TLSConfig, UnavailableError
from velocity.py.supervisor.location import location_of, open_location

pytestmark = pytest.mark.unsampled

ROOT, OTHER = authority("root"), authority("other")
OURS, THEIRS = authority("database", ROOT), authority("laptops", ROOT)
SERVER, APP, STOLEN = (Issued(name, OURS) for name in ("server", "app", "stolen"))


@pytest.fixture
def db():
    with velocity.open() as opened:
        yield opened


@pytest.fixture
def connect(tmp_path):
    def connect_as(server, issued, timeout=DEADLINE):
        tls = issued.install(tmp_path / str(issued.serial), ROOT.pem)
        return velocity.connect(*server.addresses, tls=tls, timeout=timeout)

    return connect_as


@pytest.fixture
def check_revoked(connect, caplog):
    def check(server, issued):
        caplog.clear()
        for _ in attempts(lambda: caplog.text):
            with pytest.raises(UnavailableError):
                connect(server, issued, timeout=0.1)
            if "certificate revoked" in caplog.text:
                return

    return check


def as_class(kind, tls):
    return kind(tls.ca, tls.cert, tls.key)


@pytest.mark.parametrize("anchor", [ROOT, OURS], ids=["root", "intermediate"])
def test_a_list_in_ca_takes_effect_and_ends_without_a_restart(
    db, tmp_path, connect, check_revoked, anchor
):
    trusted = anchor.pem + OTHER.pem
    tls = SERVER.install(tmp_path, trusted)
    with (
        velocity.serve(db, f"{HOST}:0", tls=tls) as server,
        connect(server, APP) as before,
    ):
        connect(server, STOLEN).close()
        tls.ca.write_bytes(trusted + OURS.revoking(STOLEN))
        check_revoked(server, STOLEN)
        connect(server, APP).close()
        connect(server, Issued("app", OTHER)).close()  # a CA needs no list
        with connect(server, APP) as relayed:
            tls.ca.write_bytes(trusted)
            connect(server, STOLEN).close()
            relayed.create_collection("c").put("a", {"n": 1})
            assert before["c"]["a"]["n"] == 1


def test_health_reports_the_relay_and_its_cause(db, tmp_path, tls_mode):
    assert "tls" not in db.health().checks
    tls = SERVER.install(tmp_path, ROOT.pem)
    with velocity.serve(db, f"{HOST}:0", tls=tls):
        check = db.health().checks["tls"]
        assert check == "ok" if tls_mode == "core" else "VELOCITY_OPENSSL" in check
        tls.ca.write_bytes(ROOT.pem + OURS.revoking(STOLEN))
        assert re.match("ok: .* relay.* revocation list", db.health().checks["tls"])
    (tmp_path / "crl.pem").write_bytes(OURS.revoking(STOLEN))
    with velocity.serve(db, f"{HOST}:0", tls=as_class(RevokingServer, tls)):
        assert re.match("ok: .* relay.* overridden", db.health().checks["tls"])


def test_an_outdated_list_still_revokes_an_intermediate_ca(db, tmp_path, connect, check_revoked):
    tls = SERVER.install(tmp_path, ROOT.pem + ROOT.revoking(THEIRS, until=-DAY))
    with velocity.serve(db, f"{HOST}:0", tls=tls) as server:
        connect(server, APP).close()
        check_revoked(server, Issued("app", THEIRS))
        Issued("server", THEIRS).install(tmp_path)
        assert "is revoked" in db.health().checks["certificate"]


class RevokingClient(TLSConfig):
    def for_client(self):
        return with_list(super().for_client(), self.ca.with_name("crl.pem"))


class RevokingServer(TLSConfig):
    def for_server(self):
        return with_list(super().for_server(), self.ca.with_name("crl.pem"))


def with_list(context, path):
    context.load_verify_locations(path)
    context.verify_flags |= ssl.VERIFY_CRL_CHECK_LEAF
    return context


@pytest.mark.parametrize("setting", ["list in ca", "override"])
def test_clients_refuse_a_revoked_server(db, tmp_path, setting):
    app = APP.install(tmp_path / "app", ROOT.pem)
    if setting == "override":
        app, path, others = as_class(RevokingClient, app), tmp_path / "app/crl.pem", b""
    else:
        path, others = app.ca, ROOT.pem

    async def count(address):
        async with velocity.aio.connect(address, tls=app, timeout=DEADLINE) as client:
            return await (await client.create_collection("c")).count()

    with velocity.serve(db, f"{HOST}:0", tls=SERVER.install(tmp_path, ROOT.pem)) as server:
        path.write_bytes(others + OURS.revoking(STOLEN))
        assert run_async(count(*server.addresses)) == 0
        path.write_bytes(others + OURS.revoking(STOLEN, SERVER))
        with pytest.raises(UnavailableError, match="server's certificate is revoked"):
            velocity.connect(*server.addresses, tls=app)
        with pytest.raises(UnavailableError, match="server's certificate is revoked"):
            run_async(count(*server.addresses))


@pytest.mark.parametrize("how", ["subclass", "patched class", "patched instance"])
def test_each_connection_uses_the_overridden_context(
    db, tmp_path, connect, check_revoked, monkeypatch, how
):
    tls, crl, own = SERVER.install(tmp_path, ROOT.pem), tmp_path / "crl.pem", TLSConfig.for_server
    if how == "subclass":
        tls = as_class(RevokingServer, tls)
    elif how == "patched class":
        monkeypatch.setattr(TLSConfig, "for_server", lambda self: with_list(own(self), crl))
    else:
        vars(tls)["for_server"] = lambda: with_list(own(tls), crl)
    crl.write_bytes(OURS.revoking())
    with velocity.serve(db, f"{HOST}:0", tls=tls) as server:
        connect(server, STOLEN).close()
        crl.write_bytes(OURS.revoking(STOLEN))
        connect(server, APP).close()
        check_revoked(server, STOLEN)
        crl.unlink()
        assert "for_server() raised FileNotFoundError" in db.health().checks["certificate"]
        connect(server, APP).close()
        check_revoked(server, STOLEN)


def test_an_override_may_load_an_encrypted_key(db, tmp_path):
    class WithPassword(TLSConfig):
        def for_server(self):
            context = ssl.create_default_context(ssl.Purpose.CLIENT_AUTH, cafile=self.ca)
            context.verify_mode = ssl.CERT_REQUIRED
            context.load_cert_chain(self.cert, self.key, b"secret")
            return context

    tls = as_class(WithPassword, SERVER.install(tmp_path, ROOT.pem, b"secret"))
    app = APP.install(tmp_path / "app", ROOT.pem)
    with velocity.serve(db, f"{HOST}:0", tls=tls) as server:
        Issued("server", OURS, valid=(-9 * DAY, -DAY)).install(tmp_path, password=b"secret")
        with velocity.connect(*server.addresses, tls=app, timeout=DEADLINE) as client:
            assert "expired on" in client.health().checks["certificate"]


@pytest.mark.parametrize(
    ("result", "message"),
    [(lambda self: None, "must return an ssl.SSLContext"), (TLSConfig.for_client, "TLS_CLIENT")],
)
def test_an_override_must_return_a_context_for_its_side(db, tmp_path, result, message):
    kind = type("Mistaken", (TLSConfig,), {"for_server": result})
    with pytest.raises(ConfigError, match=message):
        velocity.serve(db, f"{HOST}:0", tls=as_class(kind, SERVER.install(tmp_path, ROOT.pem)))


def test_a_supervisor_does_not_connect_without_the_override(db, tmp_path):
    app = as_class(RevokingClient, APP.install(tmp_path / "app", ROOT.pem))
    (tmp_path / "app/crl.pem").write_bytes(OURS.revoking())
    with (
        velocity.serve(db, f"{HOST}:0", tls=SERVER.install(tmp_path, ROOT.pem)) as server,
        velocity.connect(*server.addresses, tls=app) as client,
        pytest.raises(ConfigError, match="override for_client"),
    ):
        open_location(location_of(client))
