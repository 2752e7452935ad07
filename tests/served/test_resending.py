"""A request is resent only with proof that it had no effect, and a reply reaches only its caller."""

import os
import signal
import socket
import sys
import threading
from concurrent.futures import ThreadPoolExecutor
from contextlib import ExitStack, nullcontext

import pytest

import velocity
from support.processes.owner import Owner
from support.serving import Raw
from support.threads import active_functions
from support.waiting import DEADLINE, eventually, join
from velocity._core.engine import ConnectionState
from velocity.py.client.connection import Connection, RequestFailed
from velocity.py.client.retry import Failure
from velocity.py.rpc.backups import BackupStream
from velocity.py.wire.frames import CALL, ERROR, RESULT, framed
from velocity.py.wire.handshake import STOP_NOTICE
from velocity.py.wire.values import encoded

# Makes the owner kill itself before or after it executes the first call that contains `word`.
DIE = """
import os, signal
from velocity.py.server import guard
execute = guard.handle_call
def answer(db, payload, *rest):
    if {word!r} in payload and not {after}:
        os.kill(os.getpid(), signal.SIGKILL)
    reply = execute(db, payload, *rest)
    if {word!r} in payload:
        os.kill(os.getpid(), signal.SIGKILL)
    return reply
guard.handle_call = answer
"""
INCREMENT = [{"$set": {"n": {"$add": ["$n", 1]}}}]  # a pipeline, which Python executes
MERGE = {"$merge": {"into": "c", "whenMatched": INCREMENT}}
# By a word in its request: a call, and a check that it was applied exactly once.
CALLS = {
    b"$add": (
        lambda db: db["c"].update("a", INCREMENT),
        lambda db: db["c"]["a"]["n"] == 1,
    ),
    b"$merge": (lambda db: db["c"].aggregate(iter([MERGE])), lambda db: db["c"]["a"]["n"] == 1),
    b"_create_collection": (lambda db: db.create_collection("new"), lambda db: "new" in db),
    b"drop_collection": (lambda db: db.drop_collection("c"), lambda db: "c" not in db),
    b"drop_index": (lambda db: db["c"].drop_index("n_1"), lambda db: db["c"].indexes == []),
}


@pytest.fixture
def owner(tmp_path):
    with Owner(tmp_path / "data", share=True) as owner:
        owner.do('c = db.create_collection("c"); c.put("a", {"n": 0}); c.create_index("n")')
        yield owner


@pytest.fixture
def db(owner, tmp_path):
    with velocity.open(tmp_path / "data", share=True, timeout=DEADLINE) as db:
        yield db


@pytest.mark.slow
@pytest.mark.parametrize("word", CALLS)
def test_a_call_is_resent_if_the_owner_was_killed_before_it_wrote(owner, db, word):
    call, applied_once = CALLS[word]
    owner.do(DIE.format(word=word, after=False))
    call(db)
    assert applied_once(db) and db.owner == os.getpid()


@pytest.mark.slow
@pytest.mark.parametrize("word", CALLS)
def test_a_call_is_not_resent_if_the_owner_was_killed_after_it_wrote(owner, db, word):
    call, applied_once = CALLS[word]
    owner.do(DIE.format(word=word, after=True))
    with pytest.raises(velocity.UnavailableError) as caught:
        call(db)
    assert caught.value.outcome == "unknown" and applied_once(db)


def test_engine_that_is_served_again_has_new_request_marks(owner, db):
    """As when one thread of the owner closes its handle while another opens one."""
    assert db["c"]["a"]["n"] == 0
    owner.do("""
from velocity.py.embedded.opening import open_handle
config, kept = db.config, open_handle(db.config)
db.close()
db = velocity.VelocityDB(config)
""")
    owner.do(DIE.format(word=b"$add", after=True))
    with pytest.raises(velocity.UnavailableError, match="unknown"):
        db["c"].update("a", INCREMENT)
    assert db["c"]["a"]["n"] == 1


def is_in(function_name):
    """Whether a thread of this process is in the function."""
    return any(name == function_name for _, name in active_functions())


@pytest.mark.skipif(sys.platform != "linux", reason="only Linux has mailboxes")
def test_a_put_that_the_owner_never_took_is_resent(owner, db):
    c = db["c"]
    c.put("a", {"n": 1})
    mailbox = db._backend.pool._idle[-1].mailbox
    owner.pause()
    sent = mailbox.count
    with ThreadPoolExecutor(1) as pool:
        version = pool.submit(c.put, "a", {"n": 2})
        eventually(lambda: mailbox.count > sent)
        owner.stop(signal.SIGKILL)
        assert version.result(DEADLINE) == 3


def test_stop_notice_follows_the_replies_to_started_requests(tmp_path):
    """Clients resend every request without a reply by then, even those that always use id 1."""
    with velocity.open() as db:
        c = db.create_collection("c")
        server = velocity.serve(db, f"unix:{tmp_path}/s")
        upsert = {
            "method": "update_where",
            "collection": ["c", c._number],
            "args": [{"k": 1}, {"$inc": {"n": 1}}],
            "kwargs": {"upsert": True},
        }
        closing = threading.Thread(target=server.close)
        with Raw(server.addresses[0]) as busy, Raw(server.addresses[0]) as idle:
            busy.greet()
            idle.greet()
            with db._backend.lock_collections([c]):  # holds the call inside the server
                busy.send(1, CALL, encoded(upsert))
                eventually(lambda: is_in("update_where"))
                closing.start()
                assert idle.channel.receive() == (0, ERROR, STOP_NOTICE)
                busy.send(5, CALL, encoded(upsert))
            assert busy.channel.receive()[:2] == (1, RESULT)
            assert busy.channel.receive() == (0, ERROR, STOP_NOTICE)
        join(closing)
        assert [each["n"] for each in c.scan()] == [1]


@pytest.fixture
def connection_that_receives():
    """Makes a client connection whose peer has sent these frames.

    None is the first request's id.
    """

    def make(*frames):
        ours, theirs = map(sockets.enter_context, socket.socketpair())
        connection = Connection(ours, "peer", int)
        first = ConnectionState().next_request()
        for request, kind, payload in frames:
            theirs.sendall(framed(first if request is None else request, kind, payload))
        theirs.shutdown(socket.SHUT_WR)
        return connection

    with ExitStack() as sockets:
        yield make


def failure_on(connection):
    with pytest.raises(RequestFailed) as caught:
        connection.request(CALL, b"")
    assert not connection.open
    return caught.value


def test_a_reply_with_another_id_is_never_returned(connection_that_receives):
    failed = failure_on(connection_that_receives((77, RESULT, b"foreign")))
    assert failed.failure is Failure.DISCONNECTED
    assert failed.error().outcome == "unknown" and "reply to request 77" in str(failed.error())


@pytest.mark.parametrize("request_id", [0, None])
def test_a_request_that_a_stopping_server_rejects_may_be_resent(
    connection_that_receives, request_id
):
    connection = connection_that_receives((request_id, ERROR, STOP_NOTICE))
    assert failure_on(connection).failure is Failure.NOT_EXECUTED


def test_a_transaction_conflicts_across_a_failover(owner, db):
    """The new owner must not arrive at the old one's change count again."""
    owner.do('db.create_collection("seats")')
    with pytest.raises(velocity.ConflictError), db.transaction() as tx:
        assert tx.count("seats") == 0
        owner.do('db["seats"].put("bob", {}); db.close()')
        tx.insert("seats", "ada", {})
    assert list(db["seats"]) == ["bob"]


def test_change_counts_rise_across_restarts(tmp_path):
    counts = []
    for _ in range(3):
        with velocity.open(tmp_path) as db:
            c = db.create_collection("c", if_not_exists=True)
            counts.append(c.change_count)
            c.put("a", {})
            counts.append(c.change_count)
    assert counts == sorted(set(counts))


def test_request_mark_file_has_no_holes(owner, tmp_path):
    """A store into a hole raises SIGBUS on a full disk."""
    with open(tmp_path / "data" / "SHARED", "rb") as file:
        assert os.lseek(file.fileno(), 0, os.SEEK_HOLE) == os.fstat(file.fileno()).st_size


@pytest.mark.slow
@pytest.mark.parametrize("content", [b"", b"VELSHAR1", None])
def test_lost_write_has_an_unknown_outcome_without_request_marks(owner, tmp_path, content):
    (tmp_path / "data" / "SHARED").unlink()
    if content is not None:
        (tmp_path / "data" / "SHARED").write_bytes(content)
    owner.do(DIE.format(word=b"$add", after=True))
    with velocity.open(tmp_path / "data", share=True, timeout=DEADLINE) as db:
        with pytest.raises(velocity.UnavailableError, match="unknown"):
            db["c"].update("a", INCREMENT)
        assert db["c"]["a"]["n"] == 1


def test_a_watch_has_no_gap_while_servers_stop_under_load(tmp_path):
    address = f"unix:{tmp_path}/s"
    with velocity.open(tmp_path / "data") as db:
        c, server = db.create_collection("c"), velocity.serve(db, address)
        with (
            velocity.connect(address, timeout=DEADLINE) as remote,
            remote["c"].watch() as watch,
            ThreadPoolExecutor(1) as pool,
        ):
            seen = pool.submit(lambda: [watch.next(DEADLINE).id for _ in range(20 * 200)])
            for first in range(0, 20 * 200, 200):
                for n in range(first, first + 200):
                    c.put(str(n), {})
                server.close()
                server = velocity.serve(db, address)
            assert seen.result(DEADLINE) == [str(n) for n in range(20 * 200)]


def test_a_backup_that_a_stopping_server_cuts_off_is_not_reported_complete():
    with velocity.open() as db:
        stream = BackupStream(nullcontext(db._backend.engine), None)
        stream.close()
        with pytest.raises(velocity.UnavailableError, match="the backup was interrupted"):
            stream.read()
