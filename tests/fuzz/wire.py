"""Replays the corpus of the wire protocol's fuzz targets, for test_corpus.py."""

import socket
import tempfile
from contextlib import closing

import velocity
from support.serving import MailCaller, Raw
from velocity._core.engine import (
    WAITING,
    FastPathHandler,
    LastWriteWinsBatch,
    RemoteNames,
    is_query_call,
    is_queue_call,
    is_transaction_call,
)
from velocity.py.api.queue.records import ClaimRequest
from velocity.py.cluster.raft.entries import CallBatch
from velocity.py.cluster.raft.members import Members
from velocity.py.cluster.state.replica import Replica
from velocity.py.wire.frames import CALL, FramedSocket, FrameError
from velocity.py.wire.values import decode_value, decoded, encoded


def frames(data):
    """Read frames as the client does: every message, then EOF at a message boundary."""
    sender, receiver = socket.socketpair()
    with sender, receiver:
        sender.sendall(data[1:])
        sender.shutdown(socket.SHUT_WR)
        channel = FramedSocket(receiver)
        try:
            while True:
                channel.receive()
        except FrameError as error:
            raise ValueError from error
        except EOFError:
            pass


def fast_path(data):
    """A request is served or rejected, and the database stays readable. A reply is decoded or
    rejected."""
    kind, payload = data[0], data[2:]
    if kind > 127:
        names = RemoteNames("users", 1)
        try:
            names.get_many(["a"] * (kind & 15)).answer(payload)
        except (velocity.StorageError, velocity.NotFoundError) as error:
            raise ValueError from error
        return
    with velocity.open() as db:
        users = db.create_collection("users")
        users.put("a", {"n": 1, "s": 2})
        try:
            FastPathHandler(db._backend.engine).answer(16 + kind % 2, payload)
        finally:
            for document in users.scan():
                users.put(document.id, document.to_dict())


def mailbox(data):
    """A request in the mailbox is served or rejected, as on the connection."""
    kind, size = data[0], int.from_bytes(data[1:5], "little")
    with tempfile.TemporaryDirectory() as directory, velocity.open() as db:
        users = db.create_collection("users")
        users.put("a", {"n": 1, "s": 2})
        with (
            velocity.serve(db, f"unix:{directory}/s") as server,
            MailCaller(server.addresses[0], users) as caller,
        ):
            if caller.ask(kind, data[5 : 5 + size].ljust(min(size, 1 << 20), b"\0")) is WAITING:
                raise ValueError("the request was rejected")


def query_call(data):
    """A call that the core accepts is answered both before and after it has been prepared."""
    if not is_query_call(data):
        raise ValueError("the core declines the call")
    with velocity.open() as db:
        users = db.create_collection("users")
        users.create_index("a")
        users.put_many((str(n), {"a": n % 5, "b": [n], "c": None, "d": 0}) for n in range(20))
        with velocity.serve(db, "127.0.0.1:0") as server, Raw(server.addresses[0]) as raw:
            raw.greet()
            for request in (3, 4):
                raw.send(request, CALL, data)
                assert decoded(raw.channel.receive().payload).keys() & {"value", "type"}


def transaction(data):
    """A call that the core accepts is answered, by the core or by Python."""
    if not is_transaction_call(data):
        raise ValueError("the core declines the call")
    with velocity.open() as db:
        db.create_collection("users")
        with velocity.serve(db, "127.0.0.1:0") as server, Raw(server.addresses[0]) as raw:
            raw.greet()
            raw.send(3, CALL, data)
            assert decoded(raw.channel.receive().payload).keys() & {"value", "type"}


def queue(data):
    """Likewise, on a queue with a held job."""
    if not is_queue_call(data):
        raise ValueError("the core declines the call")
    with velocity.open() as db:
        jobs = db.queue("jobs")
        jobs.put_many(range(3))
        jobs._state.store.put([["a", {"topic": "t", "priority": 0, "body": 0}]], 0, 0, 0)
        assert jobs._state.store.take(ClaimRequest(["t"], 1, 10**12, 0, 7, False, "w")).jobs
        with velocity.serve(db, "127.0.0.1:0") as server, Raw(server.addresses[0]) as raw:
            raw.greet()
            raw.send(3, CALL, data)
            assert decoded(raw.channel.receive().payload).keys() & {"value", "type"}


def call(data):
    """A replica stores the fields that the call's bytes are decoded to."""
    fields, members = decoded(data)["args"][1], Members(("n1",))
    before = [
        encoded(
            {
                "method": "_create_collection",
                "args": ["c", None],
                "kwargs": {"consistency": "strong"},
            }
        ),
        encoded({"method": "put", "collection": ["c", 2], "args": ["a", {"n0": 0, "n1": 0}]}),
    ]
    with (
        tempfile.TemporaryDirectory() as directory,
        closing(Replica(directory, {}, members, 1, lambda *_: None)) as node,
    ):
        node.apply(2, 1, CallBatch(1, 1, 1, 100, [*before, data]), members)
        assert node.db["c"]["a"].version == 2 and node.db["c"]["a"].fields.items() >= fields.items()


def write_codec(data):
    """A node stores the write that the bytes decode to, and its clock record."""
    with velocity.open(storage_mode="memory-only") as db:
        documents, notes = db.create_collection("documents"), db.create_collection("notes")
        LastWriteWinsBatch(documents, notes, [data], None, decode_value).apply()
        id, clock, node, version, _, _, fields = decode_value(data)
        assert notes[id].fields == {"clock": clock, "node": node}
        assert [(each.version, each.fields) for each in documents.scan()] == (
            [] if fields is None else [(version, fields)]
        )


TARGETS = [frames, fast_path, mailbox, query_call, transaction, queue, call, write_codec]
