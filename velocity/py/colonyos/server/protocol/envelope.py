"""Envelopes: the JSON objects that carry a base64 payload, in both directions."""

from __future__ import annotations

from base64 import b64decode, b64encode
from http import HTTPStatus
from typing import Any, NamedTuple

from velocity.py.colonyos.serialization.json_object import JSONObject
from velocity.py.colonyos.serialization.json_values import write_json
from velocity.py.colonyos.server.protocol.errors import as_request_error, bad_request
from velocity.py.colonyos.server.protocol.fields import Fields, read_fields


class Envelope(NamedTuple):
    """A request. The signature covers the payload as base64 text, but not the type."""

    type: str
    payload: bytes
    signature: str

    def message(self) -> Fields:
        """Decode the payload, which must name the same type."""
        try:
            text = b64decode(self.payload, validate=True)
        except ValueError:
            raise bad_request("payload must be standard base64") from None
        message = read_fields(text, "the payload")
        if (signed := message.text("msgtype")) != self.type:
            raise bad_request(f"msgtype must be {self.type!r}, got {signed!r:.80}")
        return message


class Reply(NamedTuple):
    status: HTTPStatus
    body: bytes
    request_type: str = ""  # only if it is a known one


def read_envelope(body: bytes) -> Envelope:
    fields = read_fields(body, "the request")
    return Envelope(
        fields.text("payloadtype"), fields.text("payload").encode(), fields.text("signature")
    )


def success(type: str, result: Any) -> Reply:
    """Encode a ColonyOS object, a list of them or a dict. None becomes an empty object."""
    return Reply(HTTPStatus.OK, _enveloped(type, _json(result), b"false"))


def failure(cause: Exception) -> Reply:
    error = as_request_error(cause)
    payload = _json({"status": error.status.value, "message": str(error)})
    return Reply(error.status, _enveloped("error", payload, b"true"))


def _json(value: Any) -> str:
    if isinstance(value, JSONObject):
        return value.to_json()
    if isinstance(value, list):
        return f"[{','.join(map(_json, value))}]"
    return "{}" if value is None else write_json(value, "the reply")


def _enveloped(type: str, payload: str, is_error: bytes) -> bytes:
    template = b'{"payloadtype":"%b","payload":"%b","error":%b}'
    return template % (type.encode(), b64encode(payload.encode()), is_error)
