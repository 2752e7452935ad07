"""During a long commit, writes wait, and the server answers reads, handshakes and probes."""

from concurrent.futures import ThreadPoolExecutor
from contextlib import ExitStack

import pytest

import velocity
from support.console import console, fetch
from support.core_calls import READS, WRITES, fill, prepare
from support.held import long_commit
from support.serving import Caller, Raw, send_wait
from support.waiting import DEADLINE, eventually
from velocity.py.api.queue.store import NOTHING, READY
from velocity.py.wire.values import decoded


@pytest.fixture
def db(tmp_path):
    with velocity.open(tmp_path / "data") as db:
        fill(db)
        yield db


@pytest.fixture
def server(db):
    with velocity.serve(db, "127.0.0.1:0") as server:
        with connect(server) as remote:
            prepare(remote)
        eventually(lambda: not server.clients)
        yield server


def connect(server):
    return velocity.connect(*server.addresses, timeout=DEADLINE)


def requests(server):
    return server._core.counts()[1]


def assert_serves_reads(server):
    with connect(server) as remote:
        assert "users" in remote.list_collections()
        assert [name for name, read in READS.items() if not read(remote)] == []


def outcome_of_wait(raw):
    reply = raw.channel.receive()
    return reply.request, decoded(reply.payload)["value"]


@pytest.mark.unsampled
@pytest.mark.parametrize("write", WRITES)
def test_reads_are_served_while_a_write_waits(db, server, write):
    with connect(server) as remote, ThreadPoolExecutor() as threads:
        prepare(remote)
        with long_commit(db):
            before = requests(server)
            written = threads.submit(WRITES[write], remote)
            eventually(lambda: requests(server) > before)
            for _ in range(5):  # a write may begin with reads of its own
                assert_serves_reads(server)
            assert not written.done()
        assert written.result(DEADLINE)


def test_the_first_read_of_a_collection_does_not_wait(db, tmp_path):
    with velocity.open(tmp_path / "data") as other, velocity.serve(other, "127.0.0.1:0") as server:
        with long_commit(db), connect(server) as remote:
            assert READS["get"](remote)


def test_waiting_writes_keep_their_order_and_delay_no_long_read(db, server):
    counters = db.create_collection("counters")
    with ExitStack() as stack:
        callers = [stack.enter_context(Caller(*server.addresses, counters)) for _ in range(8)]

        def send(numbers):
            for key, caller in enumerate(callers):
                for n in numbers:
                    call = caller.names.put(str(key), {"n": n})
                    caller.send(n, call.kind, call.payload)

        for key, caller in enumerate(callers):
            caller.put(str(key), {"n": 0})
        with long_commit(db):
            before = requests(server)
            send(range(10, 110))
            eventually(lambda: requests(server) == before + 800)
            assert_serves_reads(server)
        send(range(110, 210))
        for caller in callers:
            assert [caller.channel.receive().request for _ in range(200)] == list(range(10, 210))
    assert {(each["n"], each.version) for each in counters.scan()} == {(209, 201)}


@pytest.mark.parametrize("sync_writes", [False, True])
def test_writes_that_wait_for_a_write_lock_delay_no_other_collection(tmp_path, sync_writes):
    with ExitStack() as stack:
        db = stack.enter_context(velocity.open(tmp_path / "other", sync_writes=sync_writes))
        server = stack.enter_context(velocity.serve(db, "127.0.0.1:0"))
        locked, free = db.create_collection("locked"), db.create_collection("free")
        waiting, others = (
            [stack.enter_context(Caller(*server.addresses, each)) for _ in range(8)]
            for each in (locked, free)
        )

        def send(numbers):
            for key, caller in enumerate(waiting):
                for n in numbers:
                    call = caller.names.put(str(key), {"n": n})
                    caller.send(n, call.kind, call.payload)

        for key, caller in enumerate(waiting):
            caller.put(str(key), {"n": 0})
        for _ in range(2):
            with db._backend.lock_collections([locked]):
                changes, sent = locked.change_count, requests(server) + 80
                send(range(10, 20))
                eventually(lambda sent=sent: requests(server) == sent)
                for caller in others:  # too long for the server thread
                    caller.put("large", {"bytes": bytes(300_000)})
                assert locked.change_count == changes
            send(range(20, 30))
            for caller in waiting:
                assert sorted(caller.channel.receive().request for _ in range(20)) == [
                    *range(10, 30)
                ]
            assert {each["n"] for each in locked.scan()} == {29}
        assert {each.version for each in locked.scan()} == {41}


def test_a_pipelined_read_waits_only_for_a_write_of_its_document(db, server):
    with Caller(*server.addresses, db["users"]) as caller:
        caller.get("u1")
        names = caller.names
        calls = {3: names.update("u1", {"visits": 1}), 4: names.get("u1"), 5: names.get("u2")}
        with long_commit(db):
            for request, call in calls.items():
                caller.send(request, call.kind, call.payload)
            assert caller.channel.receive().request == 5
        assert caller.channel.receive().request == 3
        assert calls[4].answer(caller.channel.receive().payload)["visits"] == 1


def test_waits_for_jobs_begin_and_end(db, server):
    queue = db.queue("empty")
    with Raw(*server.addresses) as leaving, Raw(*server.addresses) as staying:
        leaving.greet()
        staying.greet()
        send_wait(leaving, 3, queue)
        with long_commit(db):
            before = requests(server)
            send_wait(staying, 3, queue)
            send_wait(staying, 4, queue)  # ends the first
            leaving.socket.close()
            eventually(lambda: requests(server) >= before + 2 and server.clients == 1)
            assert_serves_reads(server)
        assert outcome_of_wait(staying) == (3, NOTHING)
        queue.put("job")
        assert outcome_of_wait(staying) == (4, READY)


def test_a_change_stream_that_disconnects_delays_no_handshake(db, server):
    with connect(server) as remote, remote["users"].watch() as watch:
        db["users"].update("u9", {"visits": 1})
        assert watch.next(DEADLINE).id == "u9"
        with long_commit(db):
            watch.close()
            remote.close()
            eventually(lambda: not server.clients)
            assert_serves_reads(server)


def test_any_thread_can_drop_a_change_stream(db):
    watches = [db["users"].watch()]
    with ThreadPoolExecutor() as threads, long_commit(db):
        threads.submit(watches.clear).result(DEADLINE)


def test_a_thread_remains_for_other_calls_while_one_waits(db, monkeypatch):
    monkeypatch.setattr("velocity.py.server.serving.IDLE", 0)
    with (
        velocity.serve(db, "127.0.0.1:0") as server,
        connect(server) as remote,
        ThreadPoolExecutor() as threads,
    ):
        with long_commit(db):
            before = requests(server)
            stats = threads.submit(remote.stats)
            eventually(lambda: requests(server) > before)
            for _ in range(5):
                assert "users" in remote.list_collections()
        assert stats.result(DEADLINE)


def test_the_waiting_writes_of_a_closed_connection_are_discarded(db, server):
    with Caller(*server.addresses, db["users"]) as caller:
        caller.get("u1")
        with long_commit(db):
            before = requests(server)
            for request, id in enumerate(["begun", "waiting"], 3):
                call = caller.names.put(id, {"n": -request})
                caller.send(request, call.kind, call.payload)
            eventually(lambda: requests(server) == before + 2)
            caller.socket.close()
            eventually(lambda: not server.clients)
    server.close()  # which waits for its workers
    assert "waiting" not in db["users"]


def test_http_probes_are_answered(db):
    with console(db) as page, long_commit(db):
        assert fetch(page.url, "livez")["ok"] and fetch(page.url, "readyz")["ok"]
