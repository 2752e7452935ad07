"""Random decimals, dates and naive datetimes, and their order according to Python."""

import decimal
import math
from contextlib import contextmanager
from datetime import UTC, date, datetime, timedelta
from fractions import Fraction

ROUNDED, UNROUNDED = decimal.Context(34), decimal.Context(2000)


@contextmanager
def unusable_context():
    """Set a decimal context in which almost any use raises."""
    with decimal.localcontext(
        decimal.Context(1, decimal.ROUND_UP, 0, 0, 0, 1, [], list(ROUNDED.traps))
    ):
        yield


def numbers(rng):
    """Return ints and floats, with decimals on and next to them."""
    found = [0, decimal.Decimal("0.00"), 2, 2.0, decimal.Decimal("2.00")]
    for centre in (rng.randrange(9999) / 100, 0.1, rng.choice([2**52, 2**62 + 1, 1e22, 1e-30])):
        centre *= rng.choice([1, -1])
        near = ROUNDED.create_decimal(centre)
        found += [centre, math.nextafter(centre, 0), decimal.Decimal(repr(centre))]
        found += [near, ROUNDED.next_plus(near), ROUNDED.next_minus(near)]
    return found


def times(rng):
    found = []
    for _ in range(2):
        midnight = datetime(1900, 1, 1) + timedelta(days=rng.randrange(60_000))
        found += [midnight.date(), midnight, midnight.replace(tzinfo=UTC)]
        found += [midnight + timedelta(microseconds=n) for n in (-1, 1, rng.randrange(10**11))]
    return found


def rank(value):
    """Return the class of a value, and its place in that class."""
    if isinstance(value, datetime):
        return 1 if value.tzinfo else 2, value
    if isinstance(value, date):
        return 2, datetime.combine(value, datetime.min.time())
    return 0, Fraction(value)
