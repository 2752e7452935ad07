"""The radix sort orders byte strings as Python's sorted does."""

import random

import pytest

from velocity._core.testing.memory import sorted_strings

RANDOM = random.Random(5)


@pytest.mark.parametrize("count", [0, 1, 2, 24, 25, 300, 5000])
@pytest.mark.parametrize(
    "make",
    [
        lambda n: RANDOM.randbytes(RANDOM.randrange(12)),
        lambda n: bytes(RANDOM.randrange(40)),  # these differ only in length
        lambda n: b"the same beginning of them all" + bytes([n % 3]) * (n % 20),
        lambda n: b"equal",
        lambda n: RANDOM.choice([b"", b"\0", b"a", b"a\0", b"a" * 8, b"a" * 8 + b"\0", b"a" * 9]),
        lambda n: n.to_bytes(8, "big"),
    ],
    ids=["random", "zeros", "prefix", "equal", "ends", "numbers"],
)
def test_strings_are_sorted_bytewise(make, count):
    strings = [make(n) for n in range(count)]
    RANDOM.shuffle(strings)
    assert sorted_strings(strings) == sorted(strings)
