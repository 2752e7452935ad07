"""The server: its replies, and how it handles misbehaving clients."""

import errno
import logging
import os
import socket
import stat
import threading

import pytest

import velocity
from support.held import Held
from support.serving import Caller, MailCaller, Raw, core_server, count_while_busy
from support.waiting import eventually, join, waitpid
from velocity._core.engine import fault_clear, fault_set


@pytest.fixture
def db():
    with velocity.open() as db:
        db.create_collection("users")
        yield db


@pytest.fixture
def server(db, tmp_path):
    with velocity.serve(db, f"unix:{tmp_path}/s.sock", "127.0.0.1:0") as server:
        yield server


@pytest.fixture(params=[(Caller, 0), (Caller, 1), (MailCaller, 0)], ids=["unix", "tcp", "mailbox"])
def remote(request, server, db):
    kind, address = request.param
    with kind(server.addresses[address], db["users"]) as caller:
        yield caller


VERBS = {
    "get": ("a",),
    "get, absent": ("z",),
    "get, default": ("z", 5),
    "get_many": (["a", "z", "a", "b"],),
    "get_many, none": ([],),
    "insert": ("c", {"n": 1, "new": {"deep": [{"$x": 1}, b"\0", 1.5, None]}}),
    "insert, existing": ("a", {}),
    "insert, unsupported type": ("c", {"n": {1}}),
    "put": ("a", {"other": "é" * 300}),
    "put, a document": (velocity.Document("d", {"x": 1}),),
    "replace": ("a", {"only": True}),
    "replace, absent": ("z", {}),
    "update": ("a", {"n": 2, "more": "x"}),
    "update, absent": ("z", {}),
    "delete": ("a",),
    "delete, absent": ("z",),
    "insert_many": ([("c", {}), ("d", {"n": 4})],),
    "insert_many, one existing": ([("c", {}), ("a", {})],),
    "insert_many, one invalid": ([("c", {}), 5],),
    "put_many": ([("c", {}), velocity.Document("a", {"q": 1})],),
    "put_many, none": ([],),
    "delete_many": (["a", "z", "b"],),
    "compare_and_swap": ("a", {"n": 1, "none": None}, {"n": 5}),
    "compare_and_swap, mismatch": ("a", {"n": 3}, {"n": 5}),
    "compare_and_swap, version": ("a", None, {"n": 5}, 1, True),
    "compare_and_swap, absent": ("z", None, {"n": 5}),
    "compare_and_swap, no value": ("z", {"n": 5}),
    "compare_and_swap, no version": ("z", None, {}, "1"),
    "id, not a str": None,
}


def outcome(call):
    """Return the result or the error of a call, in comparable form."""
    try:
        result = call()
    except velocity.VelocityError as error:
        return type(error), str(error)
    return repr(result), result if isinstance(result, (int, velocity.CASResult)) else None


@pytest.mark.parametrize("case", VERBS)
def test_results_and_errors_match_the_embedded_database(case, db, remote):
    verb, arguments = ("get", (5,)) if VERBS[case] is None else (case.split(",")[0], VERBS[case])
    users, same = db["users"], db.create_collection("same")
    for collection in (users, same):
        collection.put_many([("a", {"n": 1, "s": "text"}), ("b", {"n": 2})])
    here = outcome(lambda: getattr(same, verb)(*arguments))
    there = outcome(lambda: getattr(remote, verb)(*arguments))
    assert repr(there).replace("users", "same") == repr(here)
    assert [(each.id, each.to_dict()) for each in users.scan()] == [
        (each.id, each.to_dict()) for each in same.scan()
    ]


def test_document_metadata_is_preserved(db, remote):
    remote.put("a", {"n": 1}, ttl=100)
    here, there = db["users"]["a"], remote.get("a")
    assert (there.version, there.created, there.modified, there.expires) == (
        here.version,
        here.created,
        here.modified,
        here.expires,
    )
    assert 99 < (there.expires - there.modified).total_seconds() < 101


def test_field_names_added_by_both_sides_stay_consistent(db, remote):
    remote.put("a", {"one": 1})
    for n in range(40):  # both sides add names in turn, so the name numbers differ
        db["users"].put("b", {f"here{n}": n, "one": n})
        remote.put("c", {f"there{n}": n, f"here{n}": n, "one": n})
        assert remote.get("b").to_dict() == {f"here{n}": n, "one": n}
        assert db["users"]["c"].to_dict() == {f"there{n}": n, f"here{n}": n, "one": n}


def test_pipelined_requests(db, server):
    """No request waits for the previous reply. Short requests take effect in order."""
    with Caller(server.addresses[0], db["users"]) as remote:
        calls = [remote.names.put("a", {"n": n}) for n in range(1000)]
        for n, call in enumerate(calls):
            remote.send(n, call.kind, call.payload)
        answers = dict(remote.channel.receive()[::2] for _ in calls)
        assert [call.answer(answers[n]) for n, call in enumerate(calls)] == [*range(1, 1001)]
        read = remote.names.get("a")
        remote.send(1, calls[0].kind, calls[0].payload)
        remote.send(2, read.kind, read.payload)
        answers = dict(remote.channel.receive()[::2] for _ in range(2))
        assert read.answer(answers[2]).to_dict() == {"n": 0}


def test_large_documents_and_large_batches(db, remote):
    large = {"data": os.urandom(8 << 20)}
    assert remote.put_many([("x", large), ("y", large), ("z", large)]) == 3
    assert [each.to_dict() for each in remote.get_many(["x", "y", "z"])] == [large] * 3
    assert remote.put_many([(f"n{n}", {"n": n}) for n in range(20_000)]) == 20_000
    assert (
        sum(each["n"] for each in remote.get_many([f"n{n}" for n in range(20_000)])) == 199_990_000
    )


def test_evicted_documents_are_read_and_updated(tmp_path):
    """Other threads of the server read and write the documents that are not in memory."""
    with velocity.open(tmp_path / "data", storage_mode="persistent", cache_size="64KB") as db:
        users = db.create_collection("users")
        users.put_many([(f"u{n}", {"n": n, "data": "x" * 500}) for n in range(2000)])
        with velocity.serve(db, f"unix:{tmp_path}/s.sock") as server:
            with Caller(server.addresses[0], users) as remote:
                for n in range(0, 2000, 7):
                    assert remote.get(f"u{n}")["n"] == n
                    assert remote.update(f"u{1999 - n}", {"more": n}) == 2
                assert [each["n"] for each in remote.get_many([f"u{n}" for n in range(100)])] == [
                    *range(100)
                ]


def test_unique_and_schema_errors_reach_the_client(db, remote):
    db["users"].create_index("email", unique=True, where={"email": {"$exists": True}})
    remote.put("a", {"email": "x"})
    with pytest.raises(velocity.UniqueError, match="document 'a' already has .*x"):
        remote.put("b", {"email": "x"})
    db.create_collection("strict", {"fields": {"n": {"type": "int", "required": True}}})
    with Caller(remote.address, db["strict"]) as strict:
        with pytest.raises(velocity.SchemaError) as here:
            db["strict"].put("a", {"n": "x"})
        with pytest.raises(velocity.SchemaError) as there:
            strict.put("a", {"n": "x"})
    assert str(there.value) == str(here.value)


def test_calls_on_a_dropped_collection_raise(db, remote):
    remote.put("a", {})
    db.drop_collection("users")
    db.create_collection("users")
    for call in (lambda: remote.get("a"), lambda: remote.put("a", {}), lambda: remote.delete("a")):
        with pytest.raises(velocity.NotFoundError, match="'users' was dropped"):
            call()


def test_read_only_database_rejects_writes(tmp_path):
    with velocity.open(tmp_path / "data", storage_mode="persistent") as db:
        db.create_collection("users").put("a", {})
        with velocity.open(tmp_path / "data", read_only=True) as reader:
            with velocity.serve(reader, f"unix:{tmp_path}/s.sock") as server:
                with Caller(server.addresses[0], reader["users"]) as remote:
                    assert remote.get("a").version == 1
                    with pytest.raises(velocity.ReadOnlyError):
                        remote.put("a", {})


@pytest.mark.parametrize("mode", ["memory-first", "persistent"])
def test_synced_writes(mode, tmp_path):
    """With concurrent clients, each acknowledged write is stored.

    One sync covers several writes.
    """
    with velocity.open(tmp_path / "data", storage_mode=mode, sync_writes=True) as db:
        users = db.create_collection("users")
        with velocity.serve(db, f"unix:{tmp_path}/s.sock") as server:

            def write(who):
                with Caller(server.addresses[0], users) as remote:
                    for n in range(30):
                        assert remote.put(f"{who}-{n}", {"n": n}) == 1

            threads = [threading.Thread(target=write, args=(who,)) for who in range(6)]
            for thread in threads:
                thread.start()
            for thread in threads:
                join(thread)
            assert len(users) == 180
    with velocity.open(tmp_path / "data", storage_mode=mode) as db:
        assert len(db["users"]) == 180


def test_write_that_cannot_be_synced_is_rejected(tmp_path):
    db = velocity.open(tmp_path / "data", storage_mode="persistent", sync_writes=True)
    users = db.create_collection("users")
    with velocity.serve(db, f"unix:{tmp_path}/s.sock") as server:
        with Caller(server.addresses[0], users) as remote:
            remote.put("a", {"n": 1})
            fault_set("sync", 0, errno.EIO)
            try:
                with pytest.raises(velocity.StorageError, match="Check the disk"):
                    remote.put("a", {"n": 2})
            finally:
                fault_clear()
            assert remote.get("a")["n"] == 1
    with pytest.raises(velocity.StorageError):
        db.close()


@pytest.mark.slow
def test_calls_do_not_wait_for_the_server_gil(db, server):
    """Another process completes its calls while this thread holds the GIL."""
    db["users"].put("a", {"n": 1})
    finished, busy_until = count_while_busy(server.addresses[0], db["users"])
    assert finished < busy_until


# --- misbehaving clients --------------------------------------------------------------------------

GARBAGE = {
    "another protocol": b"GET / HTTP/1.1\r\nHost: localhost\r\n\r\n",
    "a huge length": b"\xff\xff\xff\xff" + bytes(8),
    "a length below the minimum": b"\x07" + bytes(11),
    "unknown flags": b"\x08\0\0\0\1\0\0\0\x01\x80\0\0",
    "no handshake": b"\x08\0\0\0\1\0\0\0\x04\0\0\0",
}


@pytest.mark.parametrize("what", GARBAGE)
def test_garbage_is_rejected_and_logged(what, server, caplog):
    with caplog.at_level(logging.WARNING, "velocity"), Raw(server.addresses[0]) as raw:
        raw.socket.sendall(GARBAGE[what])
        assert b"received an invalid request" in raw.read_all()
        eventually(lambda: "connection closed: " in caplog.text)
    assert "client" in caplog.text


@pytest.mark.parametrize("kind", [0, 2, 5, 15, 18, 255])
def test_unknown_frame_kinds_are_rejected(kind, server):
    with Raw(server.addresses[0]) as raw:
        raw.greet()
        raw.send(1, kind, b"")
        assert b"received an invalid request" in raw.read_all()


def test_mutated_requests_leave_the_database_healthy(db, server):
    """Each byte of a valid request is changed in turn. The server either replies or rejects it."""
    with Caller(server.addresses[0], db["users"]) as remote:
        good = remote.names.put("a", {"n": 1, "deep": [{"b": "x"}]})
        for at in range(len(good.payload)):
            for value in (0, 1, 0x7F, 0xFF):
                payload = bytearray(good.payload)
                payload[at] = value
                with Raw(server.addresses[0]) as raw:
                    raw.greet()
                    raw.send(1, good.kind, bytes(payload))
                    raw.socket.shutdown(socket.SHUT_WR)
                    raw.read_all()
        remote.put("b", {"n": 2})
        assert remote.get("b").to_dict() == {"n": 2}
    for document in db["users"].scan():
        document.to_dict()
    assert db.health().ok


def test_silent_client_is_disconnected_and_others_are_served(db, tmp_path, caplog):
    with (
        core_server(db, tmp_path, stall_timeout=0.2) as address,
        Caller(address, db["users"]) as remote,
    ):
        with caplog.at_level(logging.WARNING, "velocity"):
            with Raw(address) as silent, Raw(address) as half:
                half.greet()
                half.socket.sendall(b"\xff\0\0\0")
                assert remote.put("a", {}) == 1
                assert silent.read_all() == half.read_all() == b""
        eventually(
            lambda: (
                "no handshake for" in caplog.text and "an incomplete message stalled" in caplog.text
            )
        )
        assert remote.get("a").version == 1


def test_client_that_does_not_read_is_disconnected(db, tmp_path):
    db["users"].put("large", {"data": bytes(1 << 20)})
    with (
        core_server(db, tmp_path, stall_timeout=0.2) as address,
        Caller(address, db["users"]) as remote,
    ):
        with Raw(address) as raw:
            raw.greet()
            call = remote.names.get("large")
            raw.socket.settimeout(5)
            with pytest.raises(OSError):  # the server stops reading, then disconnects
                for n in range(1_000_000):
                    raw.send(n, call.kind, call.payload)
        assert remote.get("large").version == 1


def test_disconnected_clients_are_released(db, server):
    for _ in range(50):
        with Raw(server.addresses[1]) as raw:
            raw.greet()
            assert db.stats().extra["clients"] >= 1
            raw.socket.sendall(b"\xff\xff\0\0")
    eventually(lambda: db.stats().extra["clients"] == 0)


# --- startup and shutdown -------------------------------------------------------------------------


def test_close_sends_the_stop_notice(db, server):
    with Raw(server.addresses[0]) as raw:
        raw.greet()
        db.close()
        assert b"the server stops" in raw.read_all()
    assert not os.path.exists(server.addresses[0].removeprefix("unix:"))
    server.close()


def test_socket_has_the_permissions_of_its_directory(db, tmp_path):
    for mode in (0o700, 0o770, 0o755):
        directory = tmp_path / oct(mode)
        directory.mkdir()
        directory.chmod(mode)
        with velocity.serve(db, f"unix:{directory}/s.sock"):
            assert stat.S_IMODE((directory / "s.sock").stat().st_mode) == mode & 0o666
            assert os.listdir(directory) == ["s.sock"]


def test_long_socket_path(db, tmp_path):
    directory = tmp_path / ("d" * 200)
    directory.mkdir()
    with velocity.serve(db, f"unix:{directory}/s.sock") as server:
        with Caller(server.addresses[0], db["users"]) as remote:
            assert remote.put("a", {}) == 1


def test_stale_socket_is_replaced(db, tmp_path):
    path = tmp_path / "s.sock"
    with socket.socket(socket.AF_UNIX) as left:
        left.bind(str(path))
    with velocity.serve(db, f"unix:{path}") as server:
        assert server.addresses == [f"unix:{path}"]
        with pytest.raises(velocity.StorageError, match="the address is already in use"):
            velocity.serve(db, f"unix:{path}")
    path.write_text("mine")
    with pytest.raises(velocity.StorageError, match="exists and is not a socket"):
        velocity.serve(db, f"unix:{path}")
    assert path.read_text() == "mine"


def test_serve_rejects_invalid_arguments(db):
    for address in ("0.0.0.0:0", "[::]:0"):
        with pytest.raises(velocity.ConfigError, match="insecure=True"):
            velocity.serve(db, address)
    with pytest.raises(velocity.ConfigError, match="requires at least one address"):
        velocity.serve(db)
    with pytest.raises(velocity.ConfigError, match="embedded database that this process owns"):
        velocity.serve("data", "127.0.0.1:0")


def test_a_fork_does_not_keep_connections_open(db, server):
    """A client must see the connection close when its server stops, even if the server has forked."""
    with Raw(server.addresses[0]) as raw:
        raw.greet()
        reader, writer = os.pipe()
        child = os.fork()
        if not child:
            os.close(writer)
            os.read(reader, 1)  # until the test is over
            os._exit(0)
        os.close(reader)
        try:
            server.close()
            raw.socket.settimeout(20)
            assert b"the server stops" in raw.read_all()
        finally:
            os.close(writer)
            waitpid(child)


def test_slow_call_does_not_block_other_calls(tmp_path):
    with velocity.open(tmp_path / "data", storage_mode="persistent") as db:
        db.create_collection("jobs").put_many((f"j{n}", {"n": n}) for n in range(100))
    with velocity.open(tmp_path / "data", storage_mode="persistent") as db:
        (address,) = velocity.serve(db, f"unix:{tmp_path}/s.sock").addresses
        with velocity.connect(address) as remote:
            jobs = remote["jobs"]
            build = Held(lambda: jobs.create_index("n"), anywhere=True)
            assert remote.list_collections() == ["jobs"]
            assert build.end() == "n_1"
