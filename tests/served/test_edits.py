"""Updates with operators on the server's fast path."""

import os
import random
import signal
import struct
from concurrent.futures import ThreadPoolExecutor

import pytest

import velocity
from support import random_updates
from support.processes.owner import Owner
from support.same import same
from support.serving import Raw
from support.waiting import DEADLINE, eventually
from velocity._core.engine import RemoteNames
from velocity.py.server import guard
from velocity.py.wire.frames import APPLY, ERROR

INC = {"$inc": {"a.n": 1}}
HOLD_THE_GIL = """
import ctypes
read, byte = ctypes.PyDLL(None).read, ctypes.create_string_buffer(1)
print("done", flush=True)
read(0, byte, 1)
"""
DIE_IN_THE_COMMIT = 'from support.pauses import die_at; db.flush(); die_at("commit")'


@pytest.fixture
def calls(monkeypatch):
    """The payloads of the calls that the server has executed in Python."""
    payloads, answer = [], guard.handle_call

    def recorded(db, payload, *rest):
        payloads.append(bytes(payload))
        return answer(db, payload, *rest)

    monkeypatch.setattr(guard, "handle_call", recorded)
    return payloads


@pytest.fixture
def server():
    with velocity.open() as db, velocity.serve(db, "127.0.0.1:0") as server:
        db.create_collection("c").put("d", {})
        yield db, server.addresses[0]


def outcome(collection, id, update, ttl):
    try:
        return collection.update(id, update, ttl=ttl)
    except velocity.VelocityError as error:
        return type(error), str(error)


def test_results_and_errors_are_those_of_the_general_path(server, calls):
    rng, (db, address), on_fast_path = random.Random(1), server, 0
    with velocity.connect(address, timeout=DEADLINE) as remote, velocity.open() as twin:
        ours, theirs = remote["c"], twin.create_collection("c")
        theirs.put("d", {})
        for round in range(300):
            if round % 10 == 0:
                fields = {**random_updates.document(rng), f"only_on_the_server{round}": 1}
                db["c"].put("d", fields), theirs.put("d", fields)
            update = random_updates.update(rng, theirs["d"].to_dict())
            if rng.random() < 0.1:
                update = rng.choice(random_updates.UNCOVERED)
            elif rng.random() < 0.2:
                update = {"$push": {f"new{round}.path{round}": {f"value{round}": 1}}}
            id, ttl = rng.choice(["d"] * 20 + ["missing"]), rng.choice([None] * 20 + [3600, -1])
            before, result = len(calls), outcome(ours, id, update, ttl)
            on_fast_path += len(calls) == before
            assert result == outcome(theirs, id, update, ttl), update
            assert same(ours["d"].to_dict(), theirs["d"].to_dict())
            assert (ours["d"].expires is None) == (theirs["d"].expires is None)
    assert 150 < on_fast_path < 300


def program(*edits):
    fields = (bytes([0, len(path) + 1, op]) + path + value for op, path, value in edits)
    return bytes([len(edits)]) + b"".join(fields)


INVALID = {
    "operator": program((99, b"a", b"\x91")),
    "argument": program((3, b"a", b"\x01")),
    "truncated": program((1, b"a", b"\x07\0")),
    "id": program((1, b"_id", b"\x91")),
    "dollar": program((1, b"$a", b"\x91")),
    "empty-part": program((1, b"a..b", b"\x91")),
    "not-utf-8": program((1, b"\xff", b"\x91")),
    "conflict": program((1, b"a", b"\x91"), (1, b"a.b", b"\x91")),
    "too-deep": program(
        (
            1,
            b"a." * 62 + b"a",
            b"".join(bytes([0x11, 3 * n + 2, 1]) for n in reversed(range(70))) + b"\x91",
        )
    ),
    "unknown-number": program((1, b"a", b"\x13\3\1\x50\x91")),
    "inline-name": program((1, b"a", b"\x13\5\1\0\1b\x91")),
    "no-name": b"\1\0\0\x91",
}


@pytest.mark.unsampled
@pytest.mark.parametrize("name", ["valid", *INVALID])
def test_programs_are_validated(server, name):
    db, address = server
    body = INVALID.get(name, program((3, b"a.n", b"\x91")))
    head = RemoteNames("c", db["c"]._number).delete("d").payload[:20]
    operation = struct.pack("<BBBxH2xIIQq", 8, 2, 1, 1, len(body), 0, 0, 0) + b"d" + body
    with Raw(address) as raw:
        raw.greet()
        raw.send(7, APPLY, head + operation)
        assert raw.channel.receive().kind == (APPLY if name == "valid" else ERROR)
    assert db["c"]["d"] == ({"a": {"n": 1}} if name == "valid" else {})


@pytest.fixture
def shared(tmp_path, late_probes):
    """The owner of a shared directory, and this process's collection in it."""
    with Owner(tmp_path / "data", share=True, sync_writes=True) as owner:
        owner.do('db.create_collection("c").put("d", {})')
        with velocity.open(tmp_path / "data", share=True, timeout=DEADLINE) as db:
            db["c"].update("d", INC)
            yield owner, db


def test_an_owner_that_holds_the_gil_does_not_stall_them(shared):
    owner, db = shared
    c = db["c"]
    owner.do(HOLD_THE_GIL)
    with ThreadPoolExecutor(1) as pool:
        try:
            updates = [{**INC, "$addToSet": {f"new{n}": n}} for n in range(10)]
            versions = pool.submit(lambda: [c.update("d", each) for each in updates])
            assert versions.result(DEADLINE) == list(range(3, 13))
        finally:
            owner.stop(signal.SIGKILL)


def test_an_edit_that_the_owner_never_took_is_resent(shared):
    owner, db = shared
    c, mailbox = db["c"], db._backend.pool._idle[-1].mailbox
    if mailbox is None:
        pytest.skip("the connection has no mailbox")
    owner.pause()
    sent = mailbox.count
    with ThreadPoolExecutor(1) as pool:
        version = pool.submit(c.update, "d", INC)
        eventually(lambda: mailbox.count > sent)
        owner.stop(signal.SIGKILL)
        assert version.result(DEADLINE) == 3
    assert c["d"] == {"a": {"n": 2}} and db.owner == os.getpid()


def test_an_edit_that_the_killed_owner_has_logged_is_not_resent(shared):
    owner, db = shared
    c = db["c"]
    owner.do(DIE_IN_THE_COMMIT)
    with pytest.raises(velocity.UnavailableError) as caught:
        c.update("d", INC)
    assert caught.value.outcome == "unknown" and c["d"] == {"a": {"n": 2}}
