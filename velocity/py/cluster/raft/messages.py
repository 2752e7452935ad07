"""Encoding and validation of the messages between nodes.

The type names are part of the wire protocol:

    append_entries, next_node_idx: AppendEntries and its response
    request_vote, response_vote: RequestVote and a granted vote
    poll, aye: a pre-vote request and a granted pre-vote
    term: the rejection of a message from a stale term
    stand: TimeoutNow
    alive: a keepalive with the sender's wall clock, its checksums or a resync request
    propose: a proposal that is forwarded to the leader
    piece, more: an InstallSnapshot chunk and its acknowledgement
    read, granted: a read index request and its response
    copies: a request to wait for acknowledgements, also answered by `granted`
    end, ends: a quorum read's request for the end of the log, and its response
    wish: a request for a membership change or a leadership transfer
"""

from __future__ import annotations

from typing import Any

from velocity.py.wire.values import decoded, encoded_plain

Message = dict[str, Any]

_NUMBERS = int, float
_SCHEMAS: dict[str, dict[str, Any]] = {
    "append_entries": {
        "term": int,
        "commit_index": int,
        "prevLogIdx": int,
        "prevLogTerm": int,
        "entries": list,
        "echo": list,
    },
    "next_node_idx": {
        "term": int,
        "next_node_idx": int,
        "reset": bool,
        "success": bool,
        "echo": list,
    },
    "request_vote": {"term": int, "last_log_term": int, "last_log_index": int, "forced": bool},
    "response_vote": {"term": int},
    "poll": {"term": int, "poll": int, "last": list},
    "aye": {"term": int, "poll": int},
    "term": {"term": int},
    "alive": {},
    "stand": {"term": int},
    "propose": {"data": bytes},
    "piece": {
        "term": int,
        "number": int,
        "part": int,
        "parts": int,
        "data": bytes,
        "at": list,
        "echo": list,
    },
    "more": {"term": int, "number": int, "part": int},
    "read": {"number": int, "mode": str},
    "granted": {"number": int, "index": int},
    "copies": {"number": int, "index": int, "count": int},
    "end": {"number": int},
    "wish": {"act": str, "name": str, "about": dict},
    "ends": {"number": int, "end": dict},
}
# Fields that older releases neither send nor read, in any type of message.
_OPTIONAL = {
    "time": int,
    "checksum": list,
    "lacks": int,
    "lease": int,
    "until": list,
    "busy": bool,
    "forked": bool,
    "resync": int,
    "rebuild": bool,
    "replica": dict,
}
_REPORT = {
    "wanted": list,
    "checksums": list,
    "state": str,
    "reason": str,
    "objects": int,
    "rebuilding": bool,
    "rebuilt": list,
}

pack = encoded_plain


def unpack(payload: bytes) -> Message:
    """Decode a message. Raises ValueError if it is malformed."""
    message = decoded(payload)
    schema = _SCHEMAS.get(str(message.get("type")))
    if schema is None:
        raise ValueError(f"unknown message type {message.get('type')!r:.80}")
    _check_types(message["type"], message, schema)
    if len(message) > len(schema) + 1:
        _check_optional(message)
    for name in ("echo", "last", "at"):
        if name in schema and not _is_pair(message[name]):
            raise ValueError(f"{message['type']}: {name} must be a pair of numbers")
    if message["type"] == "append_entries":
        message["entries"] = [*map(_checked_entry, message["entries"])]
    if message["type"] == "ends":
        end = message["end"]
        names = end.get("voters")
        if not _is_pair(end.get("last")) or not isinstance(names, list):
            raise ValueError("ends: end must have a log position and a list of voters")
    return message


def _check_types(where: str, fields: Message, schema: dict[str, Any]) -> None:
    for name, kind in schema.items():
        if type(fields.get(name)) is not kind:
            raise ValueError(
                f"{where}: {name} must be of type {kind.__name__}, got "
                f"{type(fields.get(name)).__name__}"
            )


def _check_optional(message: Message) -> None:
    where = message["type"]
    _check_types(where, message, {name: _OPTIONAL[name] for name in message.keys() & _OPTIONAL})
    if "until" in message and not _is_pair(message["until"]):
        raise ValueError(f"{where}: until must be a pair of numbers")
    pairs = [message["checksum"]] if "checksum" in message else []
    if "replica" in message:
        report = message["replica"]
        _check_types(where, report, _REPORT)
        if any(type(index) is not int for index in report["wanted"]):
            raise ValueError(f"{where}: wanted must be a list of log indexes")
        pairs += report["checksums"]
    for pair in pairs:
        if type(pair) is not list or [*map(type, pair)] != [int, int]:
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
