"""The messages between nodes. Their types and field names are part of the wire protocol."""

from collections.abc import Callable, Sequence
from functools import lru_cache
from typing import Any, TypedDict, get_origin, get_type_hints

from velocity.py.wire.values import decoded, encoded_plain


class Report(TypedDict):
    """The state of a node's replica (checksums.py, divergence.py)."""

    wanted: list[int]  # the log indexes at which the sender requests checksums
    checksums: list[list[int]]  # pairs of log index and checksum
    state: str
    reason: str
    objects: int  # the term of a leader that contradicts the sender's log, or 0
    rebuilding: bool
    rebuilt: list[int]


class _Extensions(TypedDict, total=False):
    """Optional fields, in any kind of message."""

    time: int
    checksum: Sequence[int]
    lacks: int
    lease: int
    until: Sequence[float]
    busy: bool
    forked: bool
    resync: int
    rebuild: bool
    streamed: bool
    cluster: int  # with `at`, the position of a snapshot
    replica: Report
    listening: bool
    leads: int  # the term in which the sender of a fragment is the leader
    round_trip: float  # seconds, as the leader has measured it
    space: list[int]


class Message(_Extensions, total=False):
    """A field has the same type in all messages. `Kind` lists the fields that each requires."""

    type: str
    term: int
    echo: tuple[int, float]  # the sequence and send time of the leader's message
    commit_index: int
    prevLogIdx: int
    prevLogTerm: int
    entries: list[tuple[bytes, int, int]]
    next_node_idx: int
    reset: bool
    success: bool
    last_log_term: int
    last_log_index: int
    forced: bool
    poll: int  # the round of a pre-vote
    last: tuple[int, int]  # term and index
    data: bytes
    number: int  # of a snapshot, a read or a fragmented message
    sequence: int
    offset: int
    size: int
    part: int
    parts: int
    at: tuple[int, int]  # index and term
    mode: str
    index: int
    count: int
    document: Any
    end: dict[str, Any]
    act: str
    name: str
    about: dict[str, Any]


def _decoded_types(declared: type) -> dict[str, Any]:
    """Return the class that each field of a TypedDict has after decoding."""
    classes = {name: get_origin(hint) or hint for name, hint in get_type_hints(declared).items()}
    plain = {tuple: list, Sequence: list, Report: dict}
    return {name: plain.get(each, each) for name, each in classes.items()}


_FIELDS, _OPTIONAL, _REPORT = map(_decoded_types, (Message, _Extensions, Report))
_NUMBERS = int, float
_SCHEMAS: dict[str, dict[str, Any]] = {}


def _kind(value: str, required: str = "") -> str:
    _SCHEMAS[value] = {name: _FIELDS[name] for name in required.split()}
    return value


class Kind:
    """The values of a message's `type`."""

    APPEND_ENTRIES = _kind(
        "append_entries", "term commit_index prevLogIdx prevLogTerm entries echo"
    )
    APPEND_RESPONSE = _kind("next_node_idx", "term next_node_idx reset success echo")
    REQUEST_VOTE = _kind("request_vote", "term last_log_term last_log_index forced")
    VOTE_GRANTED = _kind("response_vote", "term")
    PRE_VOTE = _kind("poll", "term poll last")
    PRE_VOTE_GRANTED = _kind("aye", "term poll")
    NEWER_TERM = _kind("term", "term")  # rejects a message from a stale term
    TIMEOUT_NOW = _kind("stand", "term")
    KEEPALIVE = _kind("alive")  # with the sender's wall clock, a report or a resync request
    PROPOSE = _kind("propose", "data")  # forwards a proposal to the leader
    SNAPSHOT_CHUNK = _kind("piece", "term number part parts data at echo")
    SNAPSHOT_ACK = _kind("more", "term number part")
    FRAGMENT = _kind("fragment", "number sequence offset size data")
    FRAGMENT_ACK = _kind("fragment_ack", "number sequence offset reset at")
    READ_INDEX = _kind("read", "number mode")
    AWAIT_ACKS = _kind("copies", "number index count")
    READ_GRANTED = _kind("granted", "number index")  # answers READ_INDEX and AWAIT_ACKS
    LOG_END_REQUEST = _kind("end", "number")  # for a quorum read
    LOG_END = _kind("ends", "number end")
    CHANGE_MEMBERS = _kind("wish", "act name about")  # or transfer the leadership


def append_entries(term: int, commit_index: int, after_index: int, after_term: int) -> Message:
    """Return an AppendEntries without entries."""
    return {
        "type": Kind.APPEND_ENTRIES, "term": term, "commit_index": commit_index,
        "prevLogIdx": after_index, "prevLogTerm": after_term, "entries": [],
    }  # fmt: skip


pack: Callable[[Any], bytes] = encoded_plain


def unpack(payload: bytes) -> Message:
    """Decode a message. Raises ValueError if it is malformed."""
    message = decoded(payload)
    kind = str(message.get("type"))
    for name in _checked_shape(kind, *message, *map(type, message.values())):
        if not _is_pair(message[name]):
            raise ValueError(f"{kind}: {name} must be a pair of numbers")
    if "checksum" in message:
        _check_checksum(kind, message["checksum"])
    if "replica" in message:
        _check_report(kind, message["replica"])
    if kind == Kind.APPEND_ENTRIES:
        message["entries"] = [*map(_checked_entry, message["entries"])]
    elif kind == Kind.LOG_END:
        end = message["end"]
        names = end.get("voters")
        if not _is_pair(end.get("last")) or not isinstance(names, list):
            raise ValueError("ends: end must have a log position and a list of voters")
    return message  # type: ignore[return-value]  # validated above


@lru_cache(64)
def _checked_shape(kind: str, *shape: Any) -> list[str]:
    """Check the names of a message's fields, which their types follow. Return the names of those
    that must be pairs."""
    schema, types = _SCHEMAS.get(kind), dict(zip(shape, shape[len(shape) // 2 :]))
    if schema is None:
        raise ValueError(f"unknown message type {kind!r:.80}")
    schema = schema | {name: each for name, each in _OPTIONAL.items() if name in types}
    _check_types(kind, types, schema)
    return [name for name in ("echo", "last", "at", "until") if name in schema]


def _check_types(where: str, types: dict[str, type], schema: dict[str, Any]) -> None:
    for name, kind in schema.items():
        if (found := types.get(name, type(None))) is not kind:
            raise ValueError(
                f"{where}: {name} must be of type {kind.__name__}, got {found.__name__}"
            )


def _check_report(where: str, report: dict[str, Any]) -> None:
    _check_types(where, {name: type(each) for name, each in report.items()}, _REPORT)
    if any(type(index) is not int for index in report["wanted"]):
        raise ValueError(f"{where}: wanted must be a list of log indexes")
    for pair in report["checksums"]:
        _check_checksum(where, pair)


def _check_checksum(where: str, pair: Any) -> None:
    if type(pair) is not list or len(pair) != 2 or not (type(pair[0]) is type(pair[1]) is int):
        raise ValueError(f"{where}: a checksum must be a pair of integers")


def _is_pair(value: Any) -> bool:
    return (
        isinstance(value, list)
        and len(value) == 2
        and isinstance(value[0], _NUMBERS)
        and isinstance(value[1], _NUMBERS)
    )


def _checked_entry(entry: Any) -> tuple[bytes, int, int]:
    if not isinstance(entry, list) or [*map(type, entry)] != [bytes, int, int]:
        raise ValueError("append_entries: each entry must be a list of bytes, an index and a term")
    command, index, term = entry
    return command, index, term
