"""Envelopes: the JSON objects that carry a base64 payload, in both directions."""

from __future__ import annotations

from base64 import b64decode
from datetime import timezone, tzinfo
from http import HTTPStatus
from typing import Any, NamedTuple

import msgspec

from velocity.py.colonyos.server.protocol.encoding import encode_result
from velocity.py.colonyos.server.protocol.errors import as_request_error, bad_request
from velocity.py.colonyos.server.protocol.fields import Fields, read_fields

_OK = HTTPStatus.OK  # the lookup of a member is slow


class Envelope(msgspec.Struct):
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


class _Canonical(msgspec.Struct, forbid_unknown_fields=True):
    """An envelope as the SDKs write it. It holds only strings, so it needs no other checks."""

    payloadtype: str = ""
    payload: str = ""
    signature: str = ""


_decode_canonical = msgspec.json.Decoder(_Canonical).decode


def read_envelope(body: bytes) -> Envelope:
    try:
        sent = _decode_canonical(body)
    except (msgspec.DecodeError, UnicodeDecodeError):
        fields = read_fields(body, "the request")
        sent = _Canonical(*map(fields.text, _Canonical.__struct_fields__))
    return Envelope(sent.payloadtype, sent.payload.encode(), sent.signature)


def success(type: str, result: Any, zone: tzinfo) -> Reply:
    return Reply(_OK, _enveloped(type, encode_result(result, zone), False))


def failure(cause: Exception) -> Reply:
    error = as_request_error(cause)
    payload = encode_result({"status": error.status.value, "message": str(error)}, timezone.utc)
    return Reply(error.status, _enveloped("error", payload, True))


def _enveloped(type: str, payload: bytes, is_error: bool) -> bytes:
    """msgspec writes bytes as base64."""
    return msgspec.json.encode({"payloadtype": type, "payload": payload, "error": is_error})
