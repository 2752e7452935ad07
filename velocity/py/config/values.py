"""Values that several settings share: paths, sizes such as "64MB", and the defaults of queues."""

import os
import re
from typing import NoReturn

from velocity._core.errors import ConfigError

_UNITS = "BKMGT"
_SIZE = r"(?i)\s*(\d+(?:\.\d+)?)\s*(?:([KMGT])I?B?|B)\s*"


def size_of(text: str) -> int | None:
    """Parse a size such as "64MB", "1.5 GiB" or "100k" into bytes. Return None if it is invalid.

    Units are powers of 1,024.
    """
    match = re.fullmatch(_SIZE, text)
    if match is None:
        return None
    return int(float(match[1]) * 1024 ** _UNITS.index((match[2] or "B").upper()))


def shown(size: float) -> str:
    """Format bytes in the largest unit for which the number is at least 1."""
    power = 0
    while size >= 1024 and power < len(_UNITS) - 1:
        size /= 1024
        power += 1
    return f"{size:,.4g} {_UNITS[power]}{'iB' if power else ''}"


def reject(name: str, value: object, allowed: str) -> NoReturn:
    raise ConfigError(f"{name} must be {allowed}, got {value!r:.80}")


def path_setting(name: str, value: object, allowed: str = "a path") -> str:
    """Return a path as a str. Raises ConfigError for the setting `name`."""
    if not isinstance(value, (str, bytes, os.PathLike)):
        reject(name, value, allowed)
    path = os.fsdecode(value)
    if not path or "\0" in path:
        reject(name, value, "a non-empty path without null bytes")
    if path[0] == "~" and not os.path.lexists(path.split(os.sep)[0]):
        return os.path.expanduser(path)
    return path


class Default(int):
    """A default that a setting stored with a queue overrides, unlike an argument."""


QUEUE_LEASE, QUEUE_ATTEMPTS, QUEUE_KEEP = Default(30), Default(5), Default(0)  # as in the core
