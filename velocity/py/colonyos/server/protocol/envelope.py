"""Envelopes: the JSON objects that carry a base64 payload, in both directions."""

from base64 import b64decode
from datetime import UTC, tzinfo
from http import HTTPStatus
from typing import Any, NamedTuple

import msgspec

from velocity.py.colonyos.serialization.json_keys import fold
from velocity.py.colonyos.server.protocol.encoding import encode_result
from velocity.py.colonyos.server.protocol.errors import as_request_error, bad_request
from velocity.py.colonyos.server.protocol.fields import Fields, read_fields

# Anyone can send an envelope, so a large one must not cost an object for each of its values.
LARGE_ENVELOPE = 4096  # bytes
COMMAS_MAX = 1000  # in a large one; base64 has none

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
_decode_members = msgspec.json.Decoder(dict[str, msgspec.Raw]).decode
_decode_text = msgspec.json.Decoder(str | None).decode


def read_envelope(body: bytes) -> Envelope:
    is_large = len(body) > LARGE_ENVELOPE
    if is_large and body.count(b",") > COMMAS_MAX:
        raise bad_request("the request has too many values. Its payload must be base64")
    try:
        sent = _decode_canonical(body)
    except msgspec.DecodeError, UnicodeDecodeError:
        fields = _known_fields(body) if is_large else read_fields(body, "the request")
        sent = _Canonical(*map(fields.text, _Canonical.__struct_fields__))
    return Envelope(sent.payloadtype, sent.payload.encode(), sent.signature)


def _known_fields(body: bytes) -> Fields:
    """Decode only the fields of an envelope, in any letter case."""
    try:
        texts = [
            (name, _decode_text(value))
            for key, value in _decode_members(body).items()
            if (name := fold(key[:LARGE_ENVELOPE])) in _Canonical.__struct_fields__
        ]
    except (msgspec.DecodeError, UnicodeDecodeError, RecursionError) as error:
        raise bad_request(f"invalid JSON for the request: {error}") from None
    return Fields({name: text for name, text in texts if text is not None})


def success(type: str, result: Any, zone: tzinfo) -> Reply:
    return Reply(_OK, _enveloped(type, encode_result(result, zone), False))


def failure(cause: Exception) -> Reply:
    error = as_request_error(cause)
    payload = encode_result({"status": error.status.value, "message": str(error)}, UTC)
    return Reply(error.status, _enveloped("error", payload, True))


def _enveloped(type: str, payload: bytes, is_error: bool) -> bytes:
    """msgspec writes bytes as base64."""
    return msgspec.json.encode({"payloadtype": type, "payload": payload, "error": is_error})
