"""Encodes the payloads of replies."""

from datetime import tzinfo
from typing import Any

import msgspec

from velocity.py.colonyos.serialization.json_object import JSONObject, view_of
from velocity.py.colonyos.serialization.json_values import write_json


def encode_result(result: Any, zone: tzinfo) -> bytes:
    """Encode a ColonyOS object, a dict or a list of either as ASCII, with times in `zone`.

    None becomes an empty object.
    """
    if result is None:
        return b"{}"
    if isinstance(result, list):
        return b"[%b]" % b",".join([encode_result(each, zone) for each in result])
    values = view_of(result, zone) if isinstance(result, JSONObject) else result
    try:
        text: bytes = msgspec.json.encode(values)
        if text.isascii():  # msgspec cannot escape other characters
            return text
    except UnicodeEncodeError:  # a lone surrogate, which the adapter can store
        pass
    return write_json(msgspec.to_builtins(values), "the reply").encode()
