"""TLS, credentials and privileges."""

import logging
import re
import subprocess
import sys
from urllib.parse import quote_plus

import pytest
from cryptography.hazmat.primitives import serialization

import velocity
from examples.sharded.servers import Servers
from support.blocks import outside
from support.certificates import Authority
from support.mongodb import TIMEOUT, everything_in
from support.mongodb_placement import shards_of
from support.waiting import DEADLINE
from velocity import BatchOperation, ConfigError, PermissionDeniedError, UnavailableError

SECRET = "zq9x"
PASSWORD = f"{SECRET} @:/?%+é"
LOGIN = f"ada:{quote_plus(PASSWORD)}@"
ADVICE = r"the MongoDB user lacks the privilege (.+) on .+\. Grant the role (\w+) on '(\w+)'"


class SecureServers(Servers):
    """Servers that require TLS with a client certificate, and a login."""

    def __init__(self, directory):
        super().__init__(root=directory)
        self.files, self._logins = directory, {}
        authority = Authority(directory)
        for name in ("server", "client"):
            authority.sign(name)
            pair = b"".join((directory / f"{name}.{each}").read_bytes() for each in ("pem", "key"))
            (directory / f"{name}.both").write_bytes(pair)
        (directory / "members").write_text("sharedsecret")
        (directory / "members").chmod(0o600)
        self.tls = {
            "tlsCAFile": f"{directory}/ca.pem",
            "tlsCertificateKeyFile": f"{directory}/client.both",
        }

    def start(self, program, *options):
        files = {
            "keyFile": "members",
            "tlsCAFile": "ca.pem",
            "tlsCertificateKeyFile": "server.both",
        }
        paths = (f"--{option}={self.files / name}" for option, name in files.items())
        port = super().start(program, *options, "--tlsMode=requireTLS", *paths)
        if program == "mongos":
            self.entrance = port
        return port

    def replica_set(self, name):
        [self.entrance] = super().replica_set(name)

    def client(self, port):
        """The first client of the router or the finished replica set creates its administrator."""
        if port == getattr(self, "entrance", None) and not self._logins:
            with super().client(port, **self.tls) as client:
                client.admin.command("createUser", "root", pwd="root", roles=["root"])
            self._logins[port] = {"username": "root", "password": "root"}
        return super().client(port, **self.tls, **self._logins.get(port, {}))

    def administer(self, database, *command, **options):
        with self.client(self.entrance) as client:
            client[database].command(*command, **options)

    def url(self, login=LOGIN, database="shop", **options):
        given = (self.tls | options).items()
        query = "&".join(f"{name}={quote_plus(value)}" for name, value in given if value)
        return f"mongodb://{login}127.0.0.1:{self.entrance}/{database}?{query}"


@pytest.fixture(scope="module")
def secure(tmp_path_factory):
    with SecureServers(tmp_path_factory.mktemp("set")) as servers:
        servers.replica_set("rs")
        servers.administer("shop", "createUser", "ada", pwd=PASSWORD, roles=["readWrite"])
        yield servers


@pytest.fixture(autouse=True)
def _no_password_is_logged(caplog):
    caplog.set_level(logging.DEBUG)
    yield
    assert not any(SECRET in each.getMessage() for each in caplog.get_records("call"))


def test_the_role_read_write_suffices_for_key_locks(secure):
    with velocity.connect(secure.url(), timeout=TIMEOUT) as db:
        db.create_collection("stock").update_where({"sku": 1}, {"n": 1}, upsert=True)
        entry = db._backend.connection.collection("velocity.catalog").find_one({"name": "stock"})
        assert entry["keys"]["shapes"] == [["sku"]]
        db.drop_collection("stock")


def test_the_role_read_suffices_for_strong_reads(secure):
    with velocity.connect(secure.url(), timeout=TIMEOUT) as db:
        db.create_collection("accounts", consistency="strong").put("a", {"n": 1})
        secure.administer("shop", "createUser", "auditor", pwd="x", roles=["read"])
        with velocity.connect(secure.url("auditor:x@"), timeout=TIMEOUT) as theirs:
            accounts = theirs["accounts"]
            assert accounts["a"]["n"] == accounts.count({"n": 1}) == 1 and "b" not in accounts
            assert theirs.run_transaction(lambda tx: tx.get("accounts", "a"))["n"] == 1
        db.drop_collection("accounts")


def test_tls_and_credentials_come_from_the_url(secure):
    with velocity.connect(secure.url(tls="true"), timeout=TIMEOUT) as db:
        users = db.create_collection("users")
        assert users.put("a", {}) == 1
        assert f"mongodb://127.0.0.1:{secure.entrance}/shop" in repr(db)
        shown = db, users, db.config, db.health(), db.stats(), db.transaction(), users.explain({})
        assert SECRET not in f"{shown} {db}"
    assert SECRET not in repr(db)


def test_a_certificate_can_be_the_login_and_have_an_encrypted_key(secure, tmp_path):
    key = serialization.load_pem_private_key((secure.files / "client.key").read_bytes(), None)
    encryption = serialization.BestAvailableEncryption(PASSWORD.encode())
    pem = key.private_bytes(
        serialization.Encoding.PEM, serialization.PrivateFormat.PKCS8, encryption
    )
    (tmp_path / "both").write_bytes((secure.files / "client.pem").read_bytes() + pem)
    secure.administer("$external", "createUser", "CN=client", roles=[{"role": "read", "db": "x"}])
    options = {"authMechanism": "MONGODB-X509", "tlsCertificateKeyFile": str(tmp_path / "both")}
    url = secure.url("", "x", tlsCertificateKeyFilePassword=PASSWORD, **options)
    with velocity.connect(url, timeout=TIMEOUT) as db:
        assert db.list_collections() == []
    for wrong in ("", SECRET):
        with pytest.raises(ConfigError, match="tlsCertificateKeyFilePassword") as caught:
            velocity.connect(secure.url("", "x", tlsCertificateKeyFilePassword=wrong, **options))
        assert SECRET not in everything_in(caught.value)


@pytest.mark.parametrize(
    ("login", "error", "message"),
    [
        (f"ada:{SECRET}@", PermissionDeniedError, "Check the user and the password"),
        (f"bob:{SECRET}@", PermissionDeniedError, "authSource=admin"),
        ("", PermissionDeniedError, "requires authentication. Put the credentials in the URL"),
        ("ada@", ConfigError, "password"),
        (f"ada:{SECRET}%00@", ConfigError, "the password has invalid characters"),
    ],
)
def test_connect_rejects_a_wrong_login(secure, login, error, message):
    with pytest.raises(error, match=message) as caught:
        velocity.connect(secure.url(login), timeout=TIMEOUT)
    assert SECRET not in everything_in(caught.value)


def test_the_command_line_does_not_show_the_password(secure):
    for url, code in ((secure.url(), 0), (secure.url(f"ada:{SECRET}@"), 2)):
        command = ["-m", "velocity", "status", "--connect", url, "--timeout", str(TIMEOUT)]
        result = subprocess.run(
            [sys.executable, *command], capture_output=True, text=True, timeout=DEADLINE
        )
        assert result.returncode == code, result
        assert SECRET not in result.stdout + result.stderr


def test_an_untrusted_certificate_is_rejected_without_waiting(secure, tmp_path):
    Authority(tmp_path)
    wrong_name = secure.url().replace("127.0.0.1", "localhost")
    for url in (secure.url(tlsCAFile=str(tmp_path / "ca.pem")), wrong_name):
        with pytest.raises(UnavailableError, match=r"TLS handshake.*verify failed") as caught:
            velocity.connect(url, timeout=1e6)
        assert SECRET not in everything_in(caught.value)


@pytest.mark.parametrize(
    "missing", [["tlsCertificateKeyFile"], ["tlsCertificateKeyFile", "tlsCAFile"]]
)
def test_missing_tls_settings_are_named(secure, missing):
    for timeout in (0.5, 5, TIMEOUT):  # a busy server may take longer to close the connection
        with pytest.raises(UnavailableError) as caught:
            velocity.connect(secure.url(**dict.fromkeys(missing, "")), timeout=timeout)
        if "tlsCertificateKeyFile" in str(caught.value):
            break
    assert "tlsCertificateKeyFile" in str(caught.value)
    assert SECRET not in everything_in(caught.value)


def watch(db):
    with db["users"].watch(since=db.stats().sequence) as changes:
        assert changes.next(0) is None


def transaction(db):
    with db.transaction() as tx:
        tx.put("users", "t", {"n": tx.count("users")})


def granted_on_advice(servers, database, tmp_path):
    """Make calls as a user without roles, and grant each role that an error names."""
    calls = {
        "find": lambda db: db["users"].find({"n": 1}),
        "watch": watch,
        "stats": lambda db: db.stats().extra.get("missing_privileges") is None or pytest.fail(),
        "health": lambda db: db.health(),
        "explain": lambda db: db["users"].explain({"n": 1}),
        "backup": lambda db: db.backup(tmp_path / "full.vdb"),
        "put": lambda db: db["users"].put("a", {"secret": SECRET.upper()}),
        "batch": lambda db: db.batch([BatchOperation("put", "users", id, {}) for id in "bc"]),
        "transaction": transaction,
        "create unsharded": lambda db: db.create_collection("jobs", shard=False),
        "drop": lambda db: db.drop_collection("jobs"),
        "create": lambda db: db.create_collection("more"),
        "create_index": lambda db: db["users"].create_index("u", unique=True, where={"u": 1}),
        "evolve": lambda db: db["users"].evolve({"fields": {"m": {"type": "int", "default": 0}}}),
        "compact": lambda db: db.compact(),
    }
    with velocity.connect(
        servers.url("root:root@", database, authSource="admin"), timeout=TIMEOUT
    ) as db:
        db.create_collection("users")
    servers.administer(database, "createUser", "new", pwd="new", roles=[])
    granted = {}
    with velocity.connect(servers.url("new:new@", database), timeout=TIMEOUT) as db:
        for name, call in calls.items():
            try:
                call(db)
            except PermissionDeniedError as error:
                assert SECRET.upper() not in everything_in(error)
                advice = re.fullmatch(ADVICE, str(error))
                assert advice, error
                role = {"role": advice[2], "db": advice[3]}
                servers.administer(database, "grantRolesToUser", "new", roles=[role])
                granted[name] = advice[1], advice[2]
                call(db)
    return granted


ROLES = {
    "find": ("find", "read"),
    "put": ("update, insert, remove", "readWrite"),
}


def test_errors_name_the_least_roles_on_a_replica_set(secure, tmp_path):
    assert granted_on_advice(secure, "roles", tmp_path) == ROLES


def shards_used(servers, names):
    with velocity.connect(servers.url("new:new@", "roles"), timeout=TIMEOUT) as db:
        for name in names:
            db.create_collection(name, shard=False, if_not_exists=True).create_index("n", True)
        return len({shard for name in names for shard in shards_of(db, name)})


@pytest.mark.slow
def test_errors_name_the_least_roles_on_a_sharded_cluster(tmp_path):
    with SecureServers(tmp_path) as servers:
        servers.sharded_cluster()
        granted = granted_on_advice(servers, "roles", tmp_path)
        assert shards_used(servers, "ab") == 1
        manager = {"role": "clusterManager", "db": "admin"}
        servers.administer("roles", "grantRolesToUser", "new", roles=[manager])
        assert shards_used(servers, "ac") == 2
    assert granted == ROLES | {"create": ("enableSharding", "enableSharding")}


@pytest.mark.slow
def test_a_snapshot_of_shards_requires_the_privilege_to_list_commits(tmp_path, caplog):
    def report(tx):
        attempts.append(tx.get("users", "a")["n"])
        if len(attempts) < 3:
            outside(users.update, "a", {"$inc": {"n": 1}})
        return attempts[-1], tx.count("users")

    with SecureServers(tmp_path) as servers:
        servers.sharded_cluster()
        roles = ["readWrite", {"role": "enableSharding", "db": "admin"}]
        servers.administer("shop", "createUser", "ada", pwd=PASSWORD, roles=roles)
        with velocity.connect(servers.url(), timeout=TIMEOUT) as db:
            users, attempts = db.create_collection("users"), []
            users.put("a", {"n": 0})
            assert len(users) == len(users) == caplog.text.count("part of a batch") == 1
            with pytest.raises(PermissionDeniedError, match=r"inprog.*clusterMonitor"):
                db.snapshot()
            assert db.run_transaction(report, timeout=TIMEOUT) == (2, 1)  # each was validated
            monitor = {"role": "clusterMonitor", "db": "admin"}
            servers.administer("shop", "grantRolesToUser", "ada", roles=[monitor])
            attempts.clear()
            assert db.run_transaction(report, timeout=TIMEOUT) == (3, 1)
            assert db.snapshot()["users"]["a"]["n"] == 4


def test_declaring_an_index_that_an_earlier_version_left_out_needs_no_privileges(secure):
    with velocity.connect(
        secure.url("root:root@", "old", authSource="admin"), timeout=TIMEOUT
    ) as db:
        items = db.create_collection("items")
        items.create_index("sales.2026")
        items._source.documents.drop_indexes()
        for role, state in (("read", "warning"), ("readWrite", "ok")):
            secure.administer("old", "createUser", role, pwd="x", roles=[role])
            with velocity.connect(secure.url(f"{role}:x@", "old"), timeout=TIMEOUT) as theirs:
                theirs["items"].create_index("sales.2026")
            assert db.health().checks["indexes"].startswith(state)
