"""Generated document ids: 26 characters that sort by creation time.

An id is a ULID: 48 bits of milliseconds and 80 random bits in Crockford's base 32. Within a process
each id is greater than the previous one, even if the clock goes back. Thread-safe.
"""

from __future__ import annotations

import os
import time

from velocity._core.engine import after_fork, detect_fork
from velocity.py.runtime.threads import native_lock
from velocity.py.values.clock import next_number

_DIGITS = "0123456789ABCDEFGHJKMNPQRSTVWXYZ"
_PAIRS = [a + b for a in _DIGITS for b in _DIGITS]  # ten bits at a time
_RANDOM_BITS = 80
_STEP_BITS = 32  # ids within one millisecond differ by a random step, so they cannot be guessed

_lock = native_lock()
_last = 0


def encode(number: int) -> str:
    """Encode 128 bits as 26 characters that sort in numeric order."""
    return "".join([_PAIRS[number >> shift & 0x3FF] for shift in range(120, -1, -10)])


def encode_ascending(numbers: list[int]) -> list[str]:
    """Encode sorted numbers. It is faster than `encode` if they share their first 16 characters."""
    if len(numbers) < 2 or numbers[0] >> 50 != numbers[-1] >> 50:
        return list(map(encode, numbers))
    start, pairs = encode(numbers[0])[:16], _PAIRS
    return [
        f"{start}{pairs[low >> 40]}{pairs[low >> 30 & 0x3FF]}{pairs[low >> 20 & 0x3FF]}"
        f"{pairs[low >> 10 & 0x3FF]}{pairs[low & 0x3FF]}"
        for low in map(((1 << 50) - 1).__and__, numbers)
    ]


def _random_bits(count: int) -> int:
    return int.from_bytes(os.urandom(_RANDOM_BITS // 8), "big") >> _RANDOM_BITS - count


def new_id() -> str:
    """Return an id that is greater than all previous ones of this process."""
    global _last
    if (deterministic := next_number()) is not None:
        return encode(deterministic)
    detect_fork()
    start = time.time_ns() // 1_000_000 << _RANDOM_BITS | _random_bits(_RANDOM_BITS)
    step = 1 + _random_bits(_STEP_BITS)
    with _lock:
        _last = number = start if start >> _RANDOM_BITS > _last >> _RANDOM_BITS else _last + step
    return encode(number)


@after_fork
def _leave_the_parents_range() -> None:
    global _last
    _last += _random_bits(_RANDOM_BITS - 1)
