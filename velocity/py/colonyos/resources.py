"""Converts CPU and memory amounts between the strings of conditions and the queue's numbers."""

import re
from typing import NoReturn

from velocity._core.errors import SchemaError

MEBIBYTE = 2**20
INT_MAX = 2**63 - 1

_UNITS = {
    unit: base**power
    for power, letter in enumerate("kmgt", 1)
    for base, unit in (
        (1024, f"{letter}i"),
        (1024, f"{letter}ib"),
        (1000, letter),
        (1000, f"{letter}b"),
    )
}
_UNIT_NAMES = "K, M, G, T (powers of 1000) or Ki, Mi, Gi, Ti (powers of 1024), with an optional B"
_SIZE = re.compile("([0-9]+)([A-Za-z]*)")


def millicores(text: str, where: str = "cpu") -> int:
    """Convert a CPU amount such as `"500m"` to millicores.

    Args:
        text: An integer followed by `m`. A string that does not end in `m` counts as 0.
        where: The name of the value in error messages.

    Raises:
        SchemaError: If the amount is malformed or too large.
    """
    if not isinstance(text, str):
        _reject(where, text, "a string")
    if not text.endswith("m"):
        return 0
    digits = text[:-1]
    if not (digits.isascii() and digits.isdigit()):
        _reject(where, text, "a number of millicores such as '500m'")
    return _checked(digits, 1, where, text, "millicores")


def size_bytes(text: str, where: str = "mem") -> int:
    """Convert a size such as `"10Gi"` or `"10GB"` to bytes.

    Args:
        text: An integer and a unit, or `""` for 0. The units are K, M, G, T (powers of 1000) and
            Ki, Mi, Gi, Ti (powers of 1024), in any case and with an optional B.
        where: The name of the value in error messages.

    Raises:
        SchemaError: If the size is malformed or too large.
    """
    if not isinstance(text, str):
        _reject(where, text, "a string")
    if text == "":
        return 0
    parts = _SIZE.fullmatch(text)
    if parts is None:
        _reject(where, text, "an integer with a unit such as '10Gi'")
    digits, unit = parts.groups()
    factor = _UNITS.get(unit.lower())
    if factor is None:
        _reject(where, text, f"a size in {_UNIT_NAMES}")
    return _checked(digits, factor, where, text, "bytes")


def millicores_text(amount: int) -> str:
    """Format millicores for `Conditions`."""
    return f"{amount}m"


def size_text(amount: int) -> str:
    """Format bytes for `Conditions`, rounded down to mebibytes."""
    return f"{amount // MEBIBYTE}Mi"


def _checked(digits: str, factor: int, where: str, text: str, unit: str) -> int:
    digits = digits.lstrip("0") or "0"
    if len(digits) > 19 or int(digits) * factor > INT_MAX:
        _reject(where, text, f"at most {INT_MAX} {unit}")
    return int(digits) * factor


def _reject(where: str, value: object, expected: str) -> NoReturn:
    raise SchemaError(f"{where} must be {expected}, got {value!r:.80}")
