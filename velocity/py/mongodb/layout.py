"""The layout of a document in MongoDB: `{_id: id, ...fields, _v: metadata}`.

The metadata has these fields. Times are in nanoseconds since the Unix epoch.

    v  version          g  the generation of the definition that the last writer enforced, or SEALED
    c  creation time    z  for each field with times outside UTC, their offsets in microseconds
    m  commit timestamp l  a counter that transactions increment to lock the document
    e  expiry time      t  a random number by which a conditional update recognises its result
    x  expiry as a date, for the TTL index

In `z`, a date has 1 and a naive datetime 0.

A transaction locks an absent id by inserting and deleting a document that has only `g`.
"""

from bisect import bisect_left
from collections.abc import Iterator, Mapping
from datetime import UTC, date, datetime, time, timedelta, timezone
from decimal import Decimal
from functools import lru_cache
from typing import Any

from bson import Decimal128, Int64, Timestamp

from velocity._core.errors import CorruptionError, SchemaError
from velocity._core.filter_arguments import type_bits
from velocity.py.external.primitives import Record
from velocity.py.values.decimals import is_storable

Stored = dict[str, Any]

SEALED = 2**31 - 1  # a generation that every validator accepts, and that enlarges no document
Zones = dict[str, list[int] | None]

STORED_TYPES = {
    "null": ["null"], "bool": ["bool"], "int": ["int", "long"], "float": ["double"],
    "time": ["timestamp"], "bytes": ["binData"], "string": ["string"], "array": ["array"],
    "object": ["object"], "decimal": ["decimal"], "naive_date": ["timestamp"],
    "naive_time": ["timestamp"],
}  # fmt: skip

_MICROSECOND = timedelta(microseconds=1)
_YEAR_ONE = datetime(1, 1, 1, tzinfo=UTC)
_BIAS = timedelta(days=2) // _MICROSECOND  # an offset can put an instant before year 1
_NAIVE = 1 << 62  # added to the timestamps of dates and naive datetimes
BETWEEN_TIMES = Timestamp(_NAIVE >> 32, 0)  # above all aware datetimes, and below all naive ones
_MISREAD = 2**53 + 1  # the integer part of the decimals that MongoDB cannot index
_UNCHANGED = frozenset({str, int, float, bool, bytes, type(None)})
_CACHED_NAMES_MAX = 64  # of one document
_CODE_POINTS = range(0x110000)
_SURROGATES = range(0xD800, 0xE000)


@lru_cache(maxsize=4096)
def encode_name(name: str) -> str:
    """Escape a field name that MongoDB would interpret, as `~` and its UTF-8 in hexadecimal."""
    special = name in ("", "_id", "_v") or name[0] in "$~" or "." in name or "\0" in name
    return "~" + name.encode().hex() if special else name


def decode_name(name: str) -> str:
    return bytes.fromhex(name[1:]).decode() if name[0] == "~" else name


def encode_path(path: str) -> str:
    """Encode the dotted path of a query, in which a leading `_id` is the document's id."""
    first, *rest = path.split(".")
    return ".".join([first if first == "_id" else encode_name(first), *map(encode_name, rest)])


def has_position(path: str) -> bool:
    """Whether a path may index a list. MongoDB's sorts and expressions then differ from ours."""
    return any(part.isdigit() for part in path.split("."))


def stored_types(bits: int) -> list[str]:
    """Return MongoDB's names of the types in the `type_bits` of a $type."""
    selected = (its for ours, its in STORED_TYPES.items() if type_bits(ours) & bits)
    return sorted({each for its in selected for each in its})


def encode_value(value: Any, offsets: list[int] | None = None) -> Any:
    """Encode a plain value, and append the UTC offset of each time in it to `offsets`.

    A BSON date has only milliseconds. So a time is stored as a BSON timestamp that counts
    microseconds, which also sorts after all other types, as our times do.

    Without `offsets`, the value is an operand. Otherwise SchemaError is raised if it cannot be
    stored.
    """
    if type(value) in _UNCHANGED:
        return value
    if isinstance(value, date):
        count, offset = _time_parts(value)
        if offsets is not None:
            offsets.append(offset)
        return Timestamp(*divmod(count + _BIAS, 1 << 32))
    if isinstance(value, Decimal):
        if offsets is not None:
            _check_decimal(value)
        return Decimal128(value)
    if isinstance(value, Mapping):
        return {encode_name(name): encode_value(each, offsets) for name, each in value.items()}
    if isinstance(value, (list, tuple)):
        return [encode_value(each, offsets) for each in value]
    raise TypeError(f"{type(value).__name__} is not a plain value")


def _time_parts(value: date) -> tuple[int, int]:
    """Return a time's microseconds since year 1, and its item in `z`."""
    moment = value if isinstance(value, datetime) else datetime.combine(value, time())
    if (offset := moment.utcoffset()) is not None:
        return (moment - _YEAR_ONE) // _MICROSECOND, offset // _MICROSECOND
    return (moment - datetime.min) // _MICROSECOND + _NAIVE, int(moment is not value)


def _check_decimal(value: Decimal) -> None:
    """MongoDB decodes the index key of these decimals as 1 nearer to zero. A scan that meets one
    aborts the server or never ends. Any field can be indexed later, so none may hold them."""
    if _MISREAD < value.copy_abs() < _MISREAD + 1:
        raise SchemaError(
            f"a decimal on MongoDB must not have a magnitude between {_MISREAD} and "
            f"{_MISREAD + 1}, which its indexes misread, got {value}",
            remedy="Round the value to an integer, or store it as a string",
        )


def decode_value(value: Any, offsets: Iterator[int] = iter(())) -> Any:  # noqa: B008
    """Decode a stored value. Times for which `offsets` has no item are in UTC."""
    kind = type(value)
    if kind in _UNCHANGED:
        return value
    if kind is Int64:
        return int(value)
    if kind is dict:
        return {decode_name(name): decode_value(each, offsets) for name, each in value.items()}
    if kind is list:
        return [decode_value(each, offsets) for each in value]
    if kind is Decimal128 and is_storable(number := value.to_decimal()):
        return number
    if kind is not Timestamp:
        raise TypeError(f"unexpected type {kind.__name__}")
    count, offset = (value.time << 32 | value.inc) - _BIAS, next(offsets, 0)
    if count >= _NAIVE:
        naive = datetime.min + (count - _NAIVE) * _MICROSECOND
        return naive.date() if offset else naive
    local = _YEAR_ONE + (count + offset) * _MICROSECOND
    return local.replace(tzinfo=timezone(offset * _MICROSECOND)) if offset else local


def _are_unchanged(fields: Mapping[str, Any]) -> bool:
    """Whether fields are their own encoding. Most are, and this test runs without a Python loop."""
    return (
        len(fields) <= _CACHED_NAMES_MAX
        and _UNCHANGED.issuperset(map(type, fields.values()))
        and _are_plain_names(*fields)
    )


@lru_cache(maxsize=256)
def _are_plain_names(*names: str) -> bool:
    return all(encode_name(name) == name for name in names)


def encode_fields(fields: Mapping[str, Any]) -> tuple[Stored, Zones]:
    """Return the stored fields, and the offsets of each that has times, or None for UTC."""
    if _are_unchanged(fields):
        return dict(fields), {}
    stored: Stored = {}
    zones: Zones = {}
    for name, value in fields.items():
        name = encode_name(name)
        if type(value) in _UNCHANGED:
            stored[name] = value
            continue
        offsets: list[int] = []
        stored[name] = encode_value(value, offsets)
        if offsets:
            zones[name] = offsets if any(offsets) else None
    return stored, zones


def encode_expiry(expires: int) -> Stored:
    if not expires:
        return {}
    return {"e": expires, "x": datetime.fromtimestamp(expires // 10**9 + 1, UTC)}


def encode_record(record: Record, generation: int) -> Stored:
    id, fields, version, created, stamp, expires = record
    stored, zones = encode_fields(fields)
    metadata = {"v": version, "c": created, "m": stamp, "g": generation, **encode_expiry(expires)}
    if any(zones.values()):
        metadata["z"] = zones
    return {"_id": id, **stored, "_v": metadata}


def decode_record(stored: Mapping[str, Any]) -> Record:
    """Decode a stored document. Raises CorruptionError if another program has written it."""
    try:
        fields = dict(stored)
        id, metadata = fields.pop("_id"), fields.pop("_v")
        if type(id) is not str:
            raise TypeError("the id is not a string")
        if not _are_unchanged(fields):
            zones = metadata.get("z") or {}
            fields = {
                decode_name(name): value
                if type(value) in _UNCHANGED
                else decode_value(value, iter(zones.get(name) or ()))
                for name, value in fields.items()
            }
        times = int(metadata["c"]), int(metadata["m"]), int(metadata.get("e", 0))
        return Record(id, fields, int(metadata["v"]), *times)
    except (AttributeError, LookupError, OverflowError, TypeError, ValueError) as error:
        raise CorruptionError(
            f"cannot read document {stored.get('_id')!r:.80}: it was not written by VelocityDB "
            f"({type(error).__name__}: {error})"
        ) from None


def unexpired(now: int) -> Stored:
    """Return the query for documents that have not expired. The TTL index removes them late."""
    return {"_v.e": {"$not": {"$lte": now}}}


def id_range(low: bytes, high: bytes | None) -> Stored:
    """Return the condition for `low <= id < high`, whose bounds need not be valid UTF-8."""
    first, end = _ceiling(low), None if high is None else _ceiling(high)
    if first is None:
        return {"$in": []}
    return {"$gte": first} if end is None else {"$gte": first, "$lt": end}


def _ceiling(bound: bytes) -> str | None:
    """Return the lowest string whose UTF-8 is at least `bound`, or None if there is none."""
    try:
        return bound.decode()
    except UnicodeDecodeError as error:
        head, tail = bound[: error.start].decode(), bound[error.start :]
    while True:
        point = bisect_left(_CODE_POINTS, tail, key=lambda n: chr(n).encode(errors="surrogatepass"))
        if point in _CODE_POINTS:
            return head + chr(_SURROGATES.stop if point in _SURROGATES else point)
        if not head:
            return None
        head, tail = head[:-1], head[-1].encode() + b"\xff"
