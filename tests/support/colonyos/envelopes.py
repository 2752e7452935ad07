"""Requests that a correct client would not send, and the checks that every reply must pass."""

import json
from base64 import b64decode, b64encode
from contextlib import contextmanager

from websocket import create_connection

from support.waiting import DEADLINE

_NESTING_MAX = 128  # of Rust's serde_json


def signed(identity, type: str, text: bytes) -> dict:
    """Return the envelope of any payload. `type` omits the suffix "msg"."""
    payload = b64encode(text)
    signature = identity.sign(payload)
    return {"payloadtype": f"{type}msg", "payload": payload.decode(), "signature": signature}


def post(client, body: bytes | dict) -> tuple[int, object]:
    """Return the status and the payload of the reply, which must be well formed."""
    client.send(body if isinstance(body, bytes) else json.dumps(body).encode())
    response = client.connection.getresponse()
    status, payload = opened(response.read())
    assert status == response.status
    return status, payload


@contextmanager
def subscription(port: int, body: bytes | str):
    """Yield a WebSocket on which the request has been sent."""
    socket = create_connection(f"ws://127.0.0.1:{port}/pubsub", DEADLINE)
    try:
        socket.send(body)
        yield socket
    finally:
        socket.shutdown()


def opened(reply: bytes | str) -> tuple[int, object]:
    """Return the status and the payload of an envelope that the SDKs can parse."""
    envelope = json.loads(reply)
    assert envelope.keys() == {"payloadtype", "payload", "error"}
    assert envelope["error"] is (envelope["payloadtype"] == "error")
    payload = json.loads(b64decode(envelope["payload"], validate=True), parse_int=_int64)
    json.dumps(payload, ensure_ascii=False, allow_nan=False).encode()  # raises for a surrogate
    assert _nesting(payload) < _NESTING_MAX
    if not envelope["error"]:
        return 200, payload
    assert payload.keys() == {"status", "message"}
    assert payload["message"]
    return payload["status"], payload


def _int64(text: str) -> int:
    assert -(2**63) <= int(text) < 2**63
    return int(text)


def _nesting(value) -> int:
    level, depth = [value], 0
    while level := [each for each in level if type(each) in (list, dict)]:
        level = [v for each in level for v in (each.values() if type(each) is dict else each)]
        depth += 1
    return depth
