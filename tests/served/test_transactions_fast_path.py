"""Transactions of a client on the server's fast path."""

import os
import random
import signal
from concurrent.futures import ThreadPoolExecutor
from contextlib import ExitStack
from datetime import timedelta

import pytest

import velocity
from support.access import GRANTS
from support.processes.owner import Owner
from support.random_transactions import compare
from support.serving import Raw
from support.waiting import DEADLINE, eventually
from velocity import ConflictError, PermissionDeniedError
from velocity._core.engine import raise_unmet
from velocity.py.api import database
from velocity.py.client import remote
from velocity.py.client.fast_path import result_of
from velocity.py.embedded import backend as embedded
from velocity.py.server import guard
from velocity.py.wire.errors import error_data
from velocity.py.wire.frames import CALL, ERROR
from velocity.py.wire.values import decoded, encoded

pytestmark = pytest.mark.unsampled

HOLD_THE_GIL = """
import ctypes
read, byte = ctypes.PyDLL(None).read, ctypes.create_string_buffer(1)
print("done", flush=True)
read(0, byte, 1)
"""
DIE_IN_THE_COMMIT = 'from support.pauses import die_at; db.flush(); die_at("commit")'


@pytest.fixture
def in_python(monkeypatch):
    """The database of each commit that a server has executed in Python."""
    databases, answer = [], guard.handle_call

    def recorded(db, payload, *rest):
        if b"_apply" in bytes(payload):
            databases.append(db)
        return answer(db, payload, *rest)

    monkeypatch.setattr(guard, "handle_call", recorded)
    return databases


@pytest.fixture
def serve():
    """Returns a new database and the address of its server."""

    def start(in_core=True, **settings):
        db = stack.enter_context(velocity.open(**settings))
        if not in_core:
            db._transaction_engine = None
        return db, stack.enter_context(velocity.serve(db, "127.0.0.1:0")).addresses[0]

    with ExitStack() as stack:
        yield start


@pytest.mark.parametrize(
    ("seed", "steps"), [(0, 600), pytest.param(1, 1200, marks=pytest.mark.slow)]
)
@pytest.mark.slow
def test_results_and_errors_are_those_of_python(serve, in_python, monkeypatch, seed, steps):
    (newer, one), (older, another) = serve(), serve(in_core=False)
    for module in (embedded, remote):
        monkeypatch.setattr(module, "NAME_LEASE", 0)
    monkeypatch.setattr(database, "SUGGESTIONS_MAX", 0)
    with velocity.connect(one) as ours, velocity.connect(another) as theirs:
        seen = compare(seed, steps, [ours, theirs], [ours.transaction, theirs.transaction])
    assert seen["commit", None] and seen["commit", ConflictError]
    assert 1.5 * in_python.count(newer) < in_python.count(older)


def test_large_commits_and_documents_on_disk(tmp_path, serve, in_python):
    settings = {"data_dir": tmp_path / "data", "storage_mode": "persistent"}
    with velocity.open(**settings) as db:
        db.create_collection("c").put_many((f"d{n}", {"n": n}) for n in range(300))
    db, address = serve(**settings)
    with velocity.connect(address) as client, client.transaction() as tx:
        for n in range(300):
            tx.update("c", f"d{n}", {"text": "x" * 300})
    assert db["c"]["d299"] == {"n": 299, "text": "x" * 300} and not in_python


@pytest.mark.parametrize("token", ["read-only", "reporter", "read-write jobs"])
def test_a_commit_requires_the_role_for_every_collection(serve, token):
    db, address = serve(access=GRANTS)
    for name in ("jobs", "reports"):
        db.create_collection(name)
    ops = [["put", [name, db[name]._number], "a", {}, None, None] for name in ("jobs", "reports")]
    with velocity.connect(address, token=token) as client:
        for order in (ops, ops[::-1]):
            payload = encoded({"method": "_apply", "unmet": True, "args": [order]})
            with pytest.raises(PermissionDeniedError):
                result_of(client._backend.pool.exchange(CALL, payload, False))
    assert len(db["jobs"]) == len(db["reports"]) == 0


def test_a_limited_role_commits_what_it_may_write(serve):
    db, address = serve(access=GRANTS)
    db.create_collection("jobs").put("a", {"n": 1})
    db.create_collection("reports")
    with velocity.connect(address, token="reporter") as client, client.transaction() as tx:
        tx.put("reports", "a", tx.get("jobs", "a"))
    assert db["reports"]["a"] == {"n": 1}


def test_mutated_requests_have_the_same_reply_as_from_python(serve, in_python):
    def outcome(raw, payload):
        raw.send(7, CALL, payload)
        reply = raw.channel.receive()
        body = decoded(reply.payload)
        if isinstance(unmet := body.get("value"), dict):  # which Python sends as an error
            _, (name, _), id, *_ = decoded(payload)["args"][0][unmet["failed"]]
            with pytest.raises(velocity.VelocityError) as caught:
                raise_unmet(name, id, unmet["unmet"])
            return ERROR, error_data(caught.value)
        return reply.kind, body

    rng, servers = random.Random(0), [serve(), serve(in_core=False)]
    [c] = {("c", db.create_collection("c")._number) for db, _ in servers}
    ops = [
        ["check", list(c), "b", None, None, 0],
        ["put", list(c), "é", {"n": [1, {"s": "é"}], "f": 1.5}, 3600, None],
        ["delete", list(c), "a", None, None, None],
    ]
    valid = encoded({"method": "_apply", "unmet": True, "args": [ops]})
    with Raw(servers[0][1]) as ours, Raw(servers[1][1]) as theirs:
        ours.greet(), theirs.greet()
        for at in range(len(valid)):
            for byte in (valid[at] ^ 1, valid[at] ^ 128, rng.randrange(32)):
                payload = valid[:at] + bytes([byte]) + valid[at + 1 :]
                assert outcome(ours, payload) == outcome(theirs, payload)
    assert list(servers[0][0]["c"].scan()) == list(servers[1][0]["c"].scan()) != []
    assert in_python.count(servers[0][0]) < in_python.count(servers[1][0])


@pytest.fixture
def shared(tmp_path, late_probes):
    """The owner of a shared directory, and this process's handle of it."""
    with Owner(tmp_path / "data", share=True, sync_writes=True) as owner:
        owner.do('db.create_collection("c").put("a", {"n": 0})')
        owner.do('db.create_collection("d", {"fields": {"n": "float"}})')
        with velocity.open(tmp_path / "data", share=True, timeout=DEADLINE) as db:
            assert db["c"].get("a") is not None and db["d"].get("a") is None
            yield owner, db


def incrementing(db):
    tx = db.transaction()
    tx.update("c", "a", {"$inc": {"n": 1}, "$set": {"new": {"names": 1}}}, ttl=timedelta(hours=1))
    tx.put("d", "a", {"n": tx.get("c", "a")["n"]})
    return tx


def test_an_owner_that_holds_the_gil_does_not_stall_them(shared):
    def work():
        winner, loser = incrementing(db), incrementing(db)
        winner._observed("c")
        winner.commit()
        with pytest.raises(ConflictError, match="document 'a' of collection 'c' was modified"):
            loser.commit()
        return repr(db["d"]["a"]["n"])

    owner, db = shared
    owner.do(HOLD_THE_GIL)
    with ThreadPoolExecutor(1) as pool:
        try:
            assert pool.submit(work).result(DEADLINE) == "1.0"
        finally:
            owner.stop(signal.SIGKILL)


def test_a_commit_that_the_owner_never_took_is_resent(shared):
    owner, db = shared
    tx = incrementing(db)
    mailbox = db._backend.pool._idle[-1].mailbox
    if mailbox is None:
        pytest.skip("the connection has no mailbox")
    owner.pause()
    sent = mailbox.count
    with ThreadPoolExecutor(1) as pool:
        versions = pool.submit(db._backend.apply, tx._ops)
        eventually(lambda: mailbox.count > sent)
        owner.stop(signal.SIGKILL)
        assert versions.result(DEADLINE) == [2, 1]
    assert db.owner == os.getpid() and repr(db["d"]["a"]["n"]) == "1.0"


def test_a_commit_that_the_killed_owner_has_logged_is_not_resent(shared):
    owner, db = shared
    tx = incrementing(db)
    owner.do(DIE_IN_THE_COMMIT)
    with pytest.raises(velocity.UnavailableError) as caught:
        tx.commit()
    assert caught.value.outcome == "unknown"
    assert (db["c"]["a"].version, db["d"]["a"].version) == (2, 1)
