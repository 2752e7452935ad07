"""Decodes the rows of a pipeline. expressions/terms.py describes their zones."""

from collections.abc import Iterator
from typing import Any

from bson import CodecOptions, DatetimeConversion, DatetimeMS, Timestamp

from velocity.py.language.expressions.values import Fields
from velocity.py.language.id_field import ID
from velocity.py.mongodb.layout import BETWEEN_TIMES, Stored, decode_name, decode_value, encode_name

CODEC: CodecOptions[Stored] = CodecOptions(datetime_conversion=DatetimeConversion.DATETIME_MS)
UNKNOWN_ZONE = "unknown"

_PLAIN = frozenset({str, int, float, bool, bytes, type(None)})
_DATE = 1  # in place of an offset


class InexactError(Exception):
    """MongoDB has met a value for which its result may differ from our engine's."""


def decode_row(row: Stored) -> Fields:
    zones = row.get("_v", {}).get("z") or {}
    try:
        return {
            decode_name(name): value
            if type(value) in _PLAIN
            else _decoded(value, zones.get(encode_name(ID) if name == ID else name))
            for name, value in row.items()
            if name != "_v"
        }
    except OverflowError, TypeError, ValueError:  # such as a decimal outside our range
        raise InexactError from None


def _decoded(value: Any, zone: Any) -> Any:
    if type(value) in _PLAIN:
        return value
    if type(value) is DatetimeMS:
        value = Timestamp(*divmod(int(value), 1 << 32))
    if zone == UNKNOWN_ZONE or (type(zone) is list and zone and isinstance(zone[0], int)):
        return decode_value(value, _offsets(list(_times(value)), zone))
    if type(value) is dict:
        zones = zone if type(zone) is dict else {}
        return {decode_name(name): _decoded(each, zones.get(name)) for name, each in value.items()}
    if type(value) is not list:
        return decode_value(value)
    if type(zone) is not list or not any(zone) or not any(_times(value)):
        return [_decoded(each, None) for each in value]
    return [_decoded(*pair) for pair in zip(value, zone, strict=True)]


def _times(value: Any) -> Iterator[Any]:
    if type(value) in (Timestamp, DatetimeMS):
        yield value
    elif type(value) in (dict, list):
        for each in value.values() if type(value) is dict else value:
            yield from _times(each)


def _offsets(times: list[Timestamp], zone: Any) -> Iterator[int]:
    """Yield the offsets of some times of a stored field, given those of all its times."""
    if zone == UNKNOWN_ZONE:
        raise InexactError
    if len(times) == len(zone):
        yield from zone
        return
    known = set(zone)
    for time in times:
        candidates = known & {0, _DATE} if time > BETWEEN_TIMES else known - {_DATE}
        if len(candidates) != 1:
            raise InexactError
        yield from candidates
