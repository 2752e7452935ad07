"""The range of stored decimals, and the contexts for computing with them.

Python's operators on decimals, including unary minus and abs(), use the thread's context, and so
does comparing one with a float. Use the methods of these contexts instead, so that replicas agree.
"""

from decimal import (
    MAX_EMAX,
    MAX_PREC,
    MIN_EMIN,
    ROUND_HALF_EVEN,
    Context,
    Decimal,
    DivisionByZero,
    InvalidOperation,
    Overflow,
)

DIGITS_MAX = 34
EXPONENT_MIN, EXPONENT_MAX = -128, 127  # of the last digit


def _context(digits: int, low: int, high: int, clamp: int) -> Context:
    """Every setting is given, because omitted ones are copied from decimal.DefaultContext."""
    traps = [InvalidOperation, DivisionByZero, Overflow]
    return Context(digits, ROUND_HALF_EVEN, low, high, 1, clamp, [], traps)


# Rounds to a storable decimal, or raises Overflow.
CONTEXT = _context(DIGITS_MAX, EXPONENT_MIN + DIGITS_MAX - 1, EXPONENT_MAX + DIGITS_MAX - 1, 1)
# Never rounds, so it must not be used for quotients or powers.
EXACT = _context(MAX_PREC, MIN_EMIN, MAX_EMAX, 0)


def is_storable(value: Decimal) -> bool:
    """Whether a document can hold a decimal with all its digits and its scale."""
    _, digits, exponent = value.as_tuple()
    return (
        isinstance(exponent, int)
        and len(digits) <= DIGITS_MAX
        and EXPONENT_MIN <= exponent <= EXPONENT_MAX
    )


def to_decimal(number: float | Decimal) -> Decimal:
    """Convert a number, a float through its repr. Raises ValueError unless it is finite."""
    value = Decimal(float.__repr__(number) if isinstance(number, float) else number)
    if not value.is_finite():
        raise ValueError(f"cannot convert {number} to a decimal, which must be finite")
    return value
