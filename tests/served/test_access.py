"""Roles hold on every path of the server."""

import contextlib
import http.client
import json
from urllib.parse import urlsplit

import pytest

import velocity
from support.access import GRANTS, ROLES, hashed, issue_certificates
from support.serving import Raw
from support.waiting import DEADLINE
from velocity import BatchOperation, Compare, Grant, NotFoundError, PermissionDeniedError, Query
from velocity._core.engine import WAITING, RemoteNames
from velocity.py.api.methods import WIRE_METHODS, Access, Target
from velocity.py.client.connection import Connection
from velocity.py.client.server_info import ServerInfo
from velocity.py.tools.console.routes import ROUTES
from velocity.py.tools.console.server import PageServer
from velocity.py.wire.addresses import address_of
from velocity.py.wire.errors import error_of
from velocity.py.wire.frames import CALL, ERROR, HELLO, WELCOME
from velocity.py.wire.handshake import hello
from velocity.py.wire.values import decoded

READER, WRITER, ADMIN = ROLES


def denied(match="permission denied"):
    return pytest.raises(PermissionDeniedError, match=match)


@pytest.fixture(scope="module")
def tls(tmp_path_factory):
    return issue_certificates(tmp_path_factory.mktemp("tls"), "server", "worker-1", "nobody")


@pytest.fixture
def db():
    with velocity.open(access=[*GRANTS, Grant(READER, ["worker-*"])], slow_query=0) as db:
        for name in ("jobs", "secrets", "reports"):
            db.create_collection(name).put("a", {"of": name})
        yield db


@pytest.fixture(params=["unix", "tls", "relay"])
def connect(request, db, tls, tmp_path, monkeypatch):
    """A function that connects with a token."""
    monkeypatch.setenv("VELOCITY_OPENSSL", "none" if request.param == "relay" else "")
    local = request.param == "unix"
    address = f"unix:{tmp_path}/s" if local else "127.0.0.1:0"
    certificate = None if local else tls["nobody"]
    with (
        velocity.serve(db, address, tls=tls["server"]) as server,
        contextlib.ExitStack() as clients,
    ):
        yield lambda token: clients.enter_context(
            velocity.connect(*server.addresses, tls=certificate, token=token, timeout=DEADLINE)
        )


def handle(client, collection):
    """Return a client's handle of a collection without asking the server."""
    return type(client["jobs"])(client._backend, collection.name, collection._number)


def test_unknown_clients_are_rejected_and_logged(connect, caplog):
    for token in (None, "guess", hashed(ADMIN)):
        with denied():
            connect(token)
    assert "the server does not accept this token" in caplog.text
    assert "guess" not in caplog.text


def test_a_token_takes_precedence_over_the_certificate(db, tls):
    with velocity.serve(db, "127.0.0.1:0", tls=tls["server"]) as server:
        options = {"tls": tls["worker-1"], "timeout": DEADLINE}
        with velocity.connect(*server.addresses, **options) as client:
            assert client["secrets"]["a"]["of"] == "secrets"
            with denied("'read-write' on collection 'jobs'"):
                client["jobs"].put("b", {})
            with denied("not granted to certificate 'worker-1'"):
                client.compact()
        with velocity.connect(*server.addresses, token="reporter", **options) as client:
            assert client.list_collections() == ["jobs", "reports"]
        with denied():
            velocity.connect(*server.addresses, token="guess", **options)


FOR_ANY_ROLE = {"config", "health", "list_collections", "owner", "snapshot", "close_snapshot"}
STATISTICS = {"calls", "slow_queries", "stats"}
NAMING_A_COLLECTION = {
    "batch": lambda each: [[BatchOperation("put", each.name, "b", {})]],
    "collection": lambda each: [each.name],
    "commit": lambda each: [[["put", [each.name, each._number], "b", {}, None, None]]],
    "create_collection": lambda each: [each.name],
    "drop_collection": lambda each: [each.name],
    "rename_collection": lambda each: [each.name, each.name],
    "revalidate": lambda each: [
        [
            [
                "unchanged",
                [each.name, each._number],
                None,
                {"written": [], "searches": []},
                None,
                0,
            ],
            ["put", [each.name, each._number], "b", {}, None, None],
        ]
    ],
    "query": lambda each: [Query(each.name)],
    "transact": lambda each: [[], [], [BatchOperation("delete", each.name, "a")]],
}


def is_allowed(method, role, limited, collection):
    if method.name in FOR_ANY_ROLE:
        return True
    if method.name in STATISTICS:
        return not limited
    if method.target is Target.DATABASE and method.name not in NAMING_A_COLLECTION:
        return role == ADMIN and not limited
    if limited and collection != "jobs":
        return False
    if method.access is Access.READ or role == ADMIN:
        return True
    return role == WRITER and method.name != "load"


@pytest.mark.parametrize("limited", [False, True])
@pytest.mark.parametrize("role", ROLES)
def test_every_method_of_the_table_requires_its_role(connect, db, role, limited):
    client = connect(f"{role} jobs" if limited else role)
    wrong = []
    for method in WIRE_METHODS.values():
        for name in ("secrets", "jobs"):
            db.create_collection("jobs", if_not_exists=True)
            collection = db.create_collection(name, if_not_exists=True)
            target = handle(client, collection) if method.target is Target.COLLECTION else None
            arguments = NAMING_A_COLLECTION.get(method.name, lambda _: [])(collection)
            arguments = [[]] if method.name == "aggregate" else arguments
            payload = client._backend.message(method, target, arguments, {})
            reply = decoded(client._backend.pool.exchange(CALL, payload, False).payload)
            allowed = reply.get("type") != "PermissionDeniedError"  # it may lack arguments
            if allowed != is_allowed(method, role, limited, name):
                wrong.append((method.name, name, allowed))
    assert wrong == []


def test_the_fast_path_checks_the_role_and_the_collection(connect, db):
    reader, limited = connect(READER), connect("reporter")
    assert reader["jobs"].get("a")["of"] == limited["jobs"].get("a")["of"] == "jobs"
    for client in (reader, limited):
        with denied():
            client["jobs"].put("a", {})
        with denied():
            client["jobs"].put_many((str(n), {}) for n in range(1000))
    assert limited["reports"].put("b", {}) == 1
    assert [each.fields for each in db["jobs"].values()] == [{"of": "jobs"}]


def test_a_rename_requires_a_role_on_both_names_and_grants_follow_the_name(db, connect):
    limited = connect(f"{WRITER} jobs")
    for names in (("secrets", "secrets2"), ("jobs", "other")):
        with denied():
            limited.rename_collection(*names)
    limited.rename_collection("jobs", "secrets2")
    limited.rename_collection("secrets2", "jobs")
    jobs = limited["jobs"]
    assert jobs.get("a") == {"of": "jobs"}
    db.rename_collection("jobs", "private")
    with pytest.raises((PermissionDeniedError, velocity.NotFoundError)):
        jobs.get("a")


def test_frames_without_a_name_tag_lose_access_with_a_rename(db, tmp_path):
    call = RemoteNames("jobs", db["jobs"]._number).get("a")
    with velocity.serve(db, f"unix:{tmp_path}/s") as server, Raw(*server.addresses) as raw:
        raw.send(0, HELLO, hello(bytes(16), token=f"{READER} jobs"))
        assert raw.channel.receive().kind == WELCOME
        raw.send(1, call.kind, call.payload)
        assert raw.channel.receive().kind == call.kind
        db.rename_collection("jobs", "private")
        raw.send(2, call.kind, call.payload)
        assert isinstance(error_of(decoded(raw.channel.receive().payload)), PermissionDeniedError)


@pytest.mark.parametrize("through_mailbox", [False, True])
def test_frames_for_another_collection_are_rejected(db, tmp_path, through_mailbox):
    names = RemoteNames("secrets", db["secrets"]._number)
    with velocity.serve(db, f"unix:{tmp_path}/s") as server, Raw(*server.addresses) as raw:
        raw.send(0, HELLO, hello(bytes(16), token=f"{ADMIN} jobs"))
        assert raw.channel.receive().kind == WELCOME
        connection = Connection(raw.socket, "", int)
        connection.server_info = ServerInfo(mailboxes=through_mailbox)  # none was offered
        mailbox = connection.find_mailbox()
        if through_mailbox and mailbox is None:
            pytest.skip("this system has no mailboxes")
        for call in (names.get("a"), names.delete("a")):
            if mailbox is None:
                raw.send(7, call.kind, call.payload)
            else:
                assert mailbox.exchange(7, call.kind, call.payload, int) is WAITING
            reply = raw.channel.receive()
            assert reply.kind == ERROR
            error = error_of(decoded(reply.payload))
            assert type(error) is PermissionDeniedError and "secrets" not in str(error)
    assert "a" in db["secrets"]


def test_a_limited_client_follows_a_recreated_collection(connect, db):
    client = connect("reporter")
    old = client["reports"]
    assert old.put("b", {}) == 1
    db.drop_collection("reports")
    db.create_collection("reports").put("c", {})
    with pytest.raises(NotFoundError, match="dropped"):
        old.get("b")
    assert client._refresh_handle("reports").get("c") is not None


JOIN = {"localField": "x", "foreignField": "x", "as": "x"}
GRAPH = {"startWith": 1, "connectFromField": "x", "connectToField": "x", "as": "x"}
READING = [
    lambda name: {"$lookup": {"from": name, **JOIN}},
    lambda name: {"$graphLookup": {"from": name, **GRAPH}},
    lambda name: {"$unionWith": name},
    lambda name: {"$unionWith": {"coll": "jobs", "pipeline": [{"$unionWith": {"coll": name}}]}},
    lambda name: {"$facet": {"x": [{"$lookup": {"as": "x", "pipeline": [{"$unionWith": name}]}}]}},
]
WRITING = [
    lambda name: {"$out": name},
    lambda name: {"$out": {"coll": name}},
    lambda name: {"$merge": name},
    lambda name: {"$merge": {"into": {"coll": name}}},
]


def test_pipelines_require_a_role_on_each_collection(connect, db):
    jobs = connect("reporter")["jobs"]
    for stage in READING:
        assert jobs.aggregate([stage("reports")])
        with denied("'read-only' on collection 'secrets'"):
            jobs.aggregate(pipeline=(stage("secrets"),))
    for stage in WRITING:
        jobs.aggregate([stage("reports")])
        for name in ("jobs", "secrets", "new"):
            with denied(f"collection '{name}'"):
                jobs.aggregate([stage(name)])
        with denied():
            connect(READER)["jobs"].aggregate([stage("new")])
    assert (db["reports"]["a"]["of"], db["secrets"]["a"]["of"]) == ("jobs", "secrets")
    assert "new" not in db
    with pytest.raises(velocity.QueryError, match="Did you mean '.match'"):
        jobs.aggregate([{"$mtch": {}}])


def test_batches_and_transactions_are_checked_in_full(connect, db):
    client = connect("reporter")
    allowed, forbidden = (BatchOperation("put", name, "b", {}) for name in ("reports", "jobs"))
    with denied():
        client.batch([allowed, forbidden])
    with denied():
        client.transact([], [allowed], otherwise=[forbidden])
    for compare in (Compare("secrets", "a", exists=True), {"collection": "secrets", "id": "a"}):
        with denied():
            client.transact([compare], [allowed])
    with denied(), client.transaction() as transaction:
        transaction.put("reports", "b", {})
        transaction.put("jobs", "b", {})
    assert "b" not in db["reports"] and "b" not in db["jobs"]
    with client.transaction() as transaction:
        transaction.put("reports", "b", transaction.get("jobs", "a").fields)
    read = client.transact(
        [Compare("jobs", "a", exists=True)], [BatchOperation("get", "jobs", "a")]
    )
    assert read.results[0].fields == db["reports"]["b"].fields


def test_scans_watches_and_backups(connect, db, tmp_path):
    client = connect("reporter")
    assert [each.id for each in client["jobs"].scan()] == ["a"]
    with client["jobs"].watch() as watch:
        db["jobs"].put("b", {})
        assert watch.next(DEADLINE).id == "b"
    secrets = handle(client, db["secrets"])
    for call in (secrets.watch, lambda: list(secrets.scan())):
        with denied():
            call()
    with denied("backup requires the role 'admin' on the entire database"):
        connect(WRITER).backup(tmp_path / "backup")
    assert not (tmp_path / "backup").exists()
    assert connect(ADMIN).backup(tmp_path / "backup").documents == 4


def test_other_collections_and_the_grants_stay_hidden(connect):
    client = connect(f"{WRITER} jobs")
    assert client.list_collections() == ["jobs"]
    for call in (client.collection, client.drop_collection):
        with pytest.raises(NotFoundError) as raised:
            call("secrets2")
        assert "'secrets'" not in str(raised.value) + repr(vars(raised.value))
        assert "Otherwise" not in str(raised.value)
    with pytest.raises(NotFoundError, match="Did you mean 'secrets'"):
        connect(READER).collection("secrets2")
    assert set(client.health().checks.values()) <= {"ok", "warning"}
    assert "access" not in connect(ADMIN)._backend.call("config")


def test_processes_that_share_the_directory_are_not_restricted(tmp_path):
    with velocity.open(tmp_path, share=True, access=GRANTS) as owner:
        with velocity.connect(f"unix:{tmp_path}/velocity.sock") as guest:
            guest.create_collection("jobs").put("a", {})
        assert "a" in owner["jobs"]


def test_the_web_ui_applies_the_roles(db):
    def get(path, token):
        at = urlsplit(page.url)
        with contextlib.closing(http.client.HTTPConnection(at.netloc, timeout=DEADLINE)) as web:
            web.request("GET", path, headers={"Authorization": f"Bearer {token}"} if token else {})
            reply = web.getresponse()
            return reply.status, reply.read().decode()

    db["secrets"].find({"of": "secrets"})
    with PageServer(db, address_of("127.0.0.1:0"), token="for the page") as page:
        for route in ROUTES:
            path = f"{route}?collection=jobs&queue=jobs"
            assert get(path, None)[0] == get(path, "guess")[0] == 401
            assert get(path, READER)[0] == get(path, "for the page")[0] != 403
            status, body = get(path, "reporter")
            assert "secrets" not in body
            assert (status == 403) == (
                route in ("/stats", "/metrics", "/calls", "/slow-queries", "/history")
            )
        assert get("/documents?collection=secrets", "reporter")[0] == 403
        assert get("/count?collection=secrets", "reporter")[0] == 403
        assert "'secrets'" not in get("/documents?collection=secrets2", f"{READER} jobs")[1]
        listed = json.loads(get("/collections", "reporter")[1])
        assert [each["name"] for each in listed] == ["jobs", "reports"]
