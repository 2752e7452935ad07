"""The handshake: the client offers a range of protocol versions, and the server chooses one.

Releases before 0.4.0 have the same version, so each side recognizes them by the fields they lack.
"""

import math
import struct
from typing import Any

from velocity._core.errors import ConfigError, VelocityError
from velocity.py.wire.errors import STOP_DATA, error_of
from velocity.py.wire.frames import ERROR, MAGIC, PROTOCOL, WELCOME, FrameError, Message
from velocity.py.wire.values import decoded, encoded

_HELLO = struct.Struct("<8sHH16s")  # magic, lowest and highest version, the client's random name
WELCOME_HEAD = struct.Struct("<HH")  # protocol version, zero

STOP_NOTICE = encoded(STOP_DATA)  # the payload of an ERROR

# Every WELCOME lists these, because a client of 0.4.0 uses only the features that are listed.
FEATURES = (
    "backfill", "batches", "edits", "first_match", "limits", "page_levels", "placement",
    "queue_delays", "queue_events", "queue_rules", "renames", "revalidation", "revisions",
    "snapshots", "summaries", "types",
)  # fmt: skip
CORE_FEATURES = "mailbox_calls", "unmet"  # and these, if the server's core executes requests


def shutting_down() -> FrameError:
    """Return the error of a request that the server did not execute, and that can be resent."""
    return FrameError("the server is shutting down", "not-applied", code="shutting_down")


def is_stop_notice(message: Message) -> bool:
    return message.kind == ERROR and message.payload == STOP_NOTICE


def hello(
    name: bytes, timeout: float = 0.0, token: str | None = None, fails_over: bool = False
) -> bytes:
    """Return the payload of HELLO. `name` is 16 random bytes.

    A timeout of 0 is not sent, because a node could complete no call within it. A client that
    `fails_over` has other addresses.
    """
    options: dict[str, Any] = {"timeout": float(timeout)} if 0 < timeout < math.inf else {}
    options["types"] = True
    if token is not None:
        options["token"] = token
    if fails_over:
        options["fails_over"] = True
    return _HELLO.pack(MAGIC, PROTOCOL, PROTOCOL, name) + encoded(options)


def check_hello(payload: bytes) -> dict[str, Any]:
    """Return the client's options, which may include `token`, `timeout` and `fails_over`.

    Raises FrameError if the client is invalid or incompatible. Raises ConfigError if its release is
    too old, because such a client would retry after a FrameError.
    """
    if len(payload) < _HELLO.size or not payload.startswith(MAGIC):
        raise FrameError("invalid handshake: the peer is not a VelocityDB client")
    _, lowest, highest, _ = _HELLO.unpack_from(payload)
    if not lowest <= PROTOCOL <= highest:
        raise FrameError(
            f"the client supports wire protocol versions {lowest} to {highest}, but the server "
            f"requires version {PROTOCOL}. Upgrade whichever has the older release"
        )
    try:
        options = decoded(payload[_HELLO.size :])
    except ValueError, VelocityError:
        raise FrameError("invalid handshake: the client's options are malformed") from None
    timeout = options.get("timeout", math.inf)
    if type(timeout) not in (int, float) or not timeout > 0:
        raise FrameError("invalid handshake: timeout must be a positive number of seconds")
    if type(options.get("token", "")) is not str:
        raise FrameError("invalid handshake: token must be a string")
    if options.get("types") is not True:
        raise ConfigError(
            "the server does not support clients of this release",
            code="upgrade_required",
            remedy="Upgrade the client to VelocityDB 0.4.0 or later",
        )
    return options


def read_welcome(kind: int, payload: bytes) -> dict[str, Any]:
    """Decode the server's reply to HELLO.

    Raises the server's error if it rejects the client, and FrameError if it is shutting down,
    invalid or incompatible.
    """
    refused = kind == ERROR
    invalid = FrameError("invalid handshake: the peer is not a VelocityDB server")
    if not refused and (kind != WELCOME or len(payload) < WELCOME_HEAD.size):
        raise invalid
    if not refused and (chosen := WELCOME_HEAD.unpack_from(payload)[0]) != PROTOCOL:
        raise FrameError(
            f"the server uses wire protocol version {chosen}, but the client requires version "
            f"{PROTOCOL}. Upgrade whichever has the older release"
        )
    try:
        server_info = decoded(payload if refused else payload[WELCOME_HEAD.size :])
    except ValueError:
        raise invalid from None
    if not server_info.keys() >= (
        {"type"} if refused else {"instance", "calls_only", "storage_mode"}
    ):
        raise invalid
    if refused:
        error = error_of(server_info)
        raise shutting_down() if getattr(error, "code", None) == "shutting_down" else error
    return server_info
