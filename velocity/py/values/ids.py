"""Generated document ids: 26 characters that sort by creation time.

An id is a ULID: 48 bits of milliseconds and 80 random bits in Crockford's base 32. Within a process
each id is greater than the previous one, even if the clock goes back. Thread-safe.
"""

from velocity._core.engine import IdGenerator
from velocity.py.values.clock import next_number

_DIGITS = "0123456789ABCDEFGHJKMNPQRSTVWXYZ"
_PAIRS = [a + b for a in _DIGITS for b in _DIGITS]  # ten bits at a time

_generate = IdGenerator().generate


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


def new_id() -> str:
    """Return an id that is greater than all previous ones of this process."""
    return _generate() or encode(next_number())
