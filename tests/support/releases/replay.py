"""Replays a recorded client's requests, and checks that this client would accept the responses."""

import socket
from base64 import b64decode
from contextlib import ExitStack
from io import BytesIO
from typing import Any, BinaryIO

from support.releases import wire
from support.releases.wire import Message, Reader, read_message
from support.waiting import DEADLINE, attempts

# The results of these methods vary between runs, so only their shapes are compared.
VARYING = {
    "add",
    "calls",
    "change_count",
    "compact",
    "explain",
    "health",
    "owner",
    "slow_queries",
    "stats",
    "_cluster",
    "_queue_time",
}
WORDING = {"problem", "remedy", "suggestions"}  # attributes of an error that may change
GENERIC_CODES = {"invalid_data", "invalid_query", "unique_violation"}  # may become more specific


def replay(address: tuple[str, int], recording: dict) -> bytes:
    """Send the requests, check each response, and return the backup that the client took."""
    connections, positions, tokens, backup = {}, {}, {}, b""
    with ExitStack() as stack:
        for number, *encoded in recording["exchanges"]:
            if number not in connections:
                opened = stack.enter_context(socket.create_connection(address, DEADLINE))
                connections[number] = stack.enter_context(opened.makefile("rwb"))
            connection = connections[number]
            frames, old_frames = map(b64decode, encoded)
            request, old = read_message(BytesIO(frames)), read_message(BytesIO(old_frames))
            method = request.body()["method"] if request.kind == wire.CALL else None
            if method == "_backup":
                backup = backup or download_backup(connection, frames)
                continue
            if method == "_changes":
                frames = with_positions(request, positions).frame()
            for recorded, token in tokens.items():
                frames = frames.replace(recorded, token)
            new = exchange(connection, frames)
            label = f"response {request.number} ({method or request.kind})"
            assert (new.number, new.kind) == (old.number, old.kind), f"{label}: {new.payload!r}"
            if method == "_open_snapshot":
                tokens[token_in(old)] = token_in(new)
                new = new._replace(payload=new.payload.replace(token_in(new), token_in(old)))
            assert_equivalent(*comparable(request, new, old), recording["begun"], label)
            if method == "_changes":
                positions[repr(position_in(old))] = position_in(new)
    return backup


def exchange(connection: BinaryIO, frames: bytes) -> Message:
    connection.write(frames)
    connection.flush()
    return read_message(connection)


def download_backup(connection: BinaryIO, frames: bytes) -> bytes:
    """Request chunks until the end, because the server chooses their size."""
    backup = b""
    for _ in attempts(lambda: "the backup has not ended"):
        _, (chunk, _, _) = exchange(connection, frames).body()["value"]
        if not chunk:
            return backup
        backup += chunk


def position_in(response: Message) -> Any:
    _, (_, _, position, *_) = response.body()["value"]
    return position


def token_in(response: Message) -> bytes:
    """Return the random token of a snapshot."""
    _, (token, _) = response.body()["value"]
    return token


def with_positions(request: Message, positions: dict) -> Message:
    """Replace a change stream's recorded position with the one that this server returned."""
    call = request.body()
    arguments = [positions.get(repr(each), each) for each in call["args"]]
    if arguments == call["args"]:
        return request
    encoded = wire.encode_value(call | {"args": arguments})
    return request._replace(payload=encoded[2:])  # a body has no tag and size


def assert_equivalent(new: Any, old: Any, start: int, path: str) -> None:
    """Compare values and types. Timestamps after `start`, in nanoseconds, may differ."""
    assert type(new) is type(old), f"{path} is {new!r}, expected {old!r}"
    if isinstance(old, dict):
        names = list if path.endswith("document[2]") else set  # a document's fields are ordered
        assert names(new) == names(old), path
        for name in old:
            assert_equivalent(new[name], old[name], start, f"{path}.{name}")
    elif isinstance(old, (list, tuple)) and len(new) == len(old):
        path += f" {old[0]}" if isinstance(old, tuple) else ""
        for position, pair in enumerate(zip(new, old)):
            assert_equivalent(*pair, start, f"{path}[{position}]")
    elif type(old) is int and start < old < 9e18:
        assert new > 1e18, path
    else:
        assert new == old, path


def comparable(request: Message, new: Message, old: Message) -> list:
    """Reduce the new and the old response to the parts on which the client depends."""
    if old.kind in (wire.READ, wire.APPLY):
        return [
            wire.document_response(old.kind, request.payload, each.payload) for each in (new, old)
        ]
    if old.kind == wire.WELCOME:
        return comparable_handshakes(new.payload, old.payload)
    if old.kind == wire.ERROR:
        return comparable_errors(new.body(), old.body())
    return comparable_results(request.body(), new.body()["value"], old.body()["value"])


def comparable_handshakes(*payloads: bytes) -> list:
    versions = [payload[:4] for payload in payloads]
    new, old = (Reader(payload[4:]).body() for payload in payloads)
    assert set(old["features"]) <= set(new["features"]) and old.keys() <= new.keys()
    return [
        [version, body.get("calls_only"), body.get("storage_mode")]
        for version, body in zip(versions, (new, old))
    ]


def comparable_errors(new: dict, old: dict) -> list:
    names = old["attributes"].keys() - WORDING
    if old["attributes"].get("code") in GENERIC_CODES:
        names.remove("code")
    return [
        [each["type"], {name: each["attributes"].get(name) for name in names}]
        for each in (new, old)
    ]


def comparable_results(call: dict, new: Any, old: Any) -> list:
    method = call["method"]
    if method == "_config":
        names = old.keys() - {"data_dir", "cluster"}
        new, old = ({name: each.get(name) for name in names} for each in (new, old))
    if method == "_cluster" and isinstance(old, list):  # members, which are sent as dicts
        new = [{name: ours[name] for name in each} for ours, each in zip(new, old, strict=True)]
    new = known_fields(new, old)
    if method == "indexes":
        return [[masked(index, "memory") for index in each] for each in (new, old)]
    if method == "find":
        return comparable_queries(call, new, old)
    if method == "_changes":
        return [
            [[masked(event, "sequence") for event in events], *map(type, rest)]
            for _, (events, *rest) in (new, old)
        ]
    if method in VARYING:
        return [shape_of(method, each) for each in (new, old)]
    return [new, old]


def comparable_queries(call: dict, *results: tuple) -> list:
    """Ignore the order of an unsorted result, and a total that either server has deferred."""
    is_sorted = any(call["args"][1:2]) or (call.get("kwargs") or {}).get("sort")
    is_counted = all(total is not None for *_, total, _ in results)
    reduced = []
    for *header, total, documents in results:
        if not is_sorted:
            documents = sorted(documents, key=lambda document: document[1])
        reduced.append((*header, total if is_counted else None, documents))
    return reduced


def masked(record: tuple, field: str) -> tuple:
    """Replace a value that depends on the engine's internals with its type."""
    kind, name, fields = record
    return kind, name, fields | {field: type(fields[field])}


def shape_of(method: str, value: Any) -> Any:
    """Return the fields of a record or of members, which clients turn into objects, or the type."""
    if isinstance(value, tuple) and value[0] == "record":
        return {"class": value[1], **dict.fromkeys(value[2])}
    if method == "_cluster" and isinstance(value, list):
        return [{name: type(each).__name__ for name, each in member.items()} for member in value]
    return type(value).__name__


def known_fields(new: Any, old: Any) -> Any:
    """Remove the fields of records that the old response does not have."""
    if isinstance(old, (list, tuple)) and type(new) is type(old) and len(new) == len(old):
        if isinstance(old, tuple) and old[0] == new[0] == "record":
            return *new[:2], {name: value for name, value in new[2].items() if name in old[2]}
        return type(old)(map(known_fields, new, old))
    return new
