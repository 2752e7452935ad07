"""Accumulator states for sums, means, deviations and percentiles.

Sums of ints are exact. Sums of floats are compensated with a second double (Knuth's TwoSum), so
that document order does not matter. accumulator.h has the same algorithm and identical results.
"""

import math
from decimal import Decimal
from typing import Any

from velocity.py.language.decimal_math import calculate, interpolated
from velocity.py.values.decimals import CONTEXT, EXACT, to_decimal
from velocity.py.values.ordering import INT_MAX, INT_MIN, is_number, order_key
from velocity.py.values.sorting import in_order


class _Total:
    """A sum of numbers. Other values are skipped."""

    __slots__ = ("count", "error", "floats", "high", "ints", "special")

    def __init__(self) -> None:
        self.count = 0  # numbers added
        self.floats = 0  # how many of them were floats
        self.ints = 0  # sum of the ints
        self.high = self.error = 0.0  # sum of the finite floats
        self.special = 0.0  # sum of the infinities and NaNs

    def add(self, value: Any) -> None:
        if not is_number(value):
            return
        self.count += 1
        if isinstance(value, int):
            self.ints += value
            return
        self.floats += 1
        if math.isfinite(value):
            self._add_finite(value)
        else:
            self.special += value

    def _add_finite(self, value: float) -> None:
        high = self.high + value
        shadow = high - self.high
        self.error += (self.high - (high - shadow)) + (value - shadow)
        self.high = high

    def as_float(self) -> float:
        """Return the total of ints and floats."""
        if self.special != 0.0:  # also true for NaN
            return self.special
        total = _Total()
        total.high, total.error = self.high, self.error
        ints = float(self.ints)
        total._add_finite(ints)
        total._add_finite(float(self.ints - int(ints)))
        return total.high + total.error if math.isfinite(total.high) else total.high

    def mean(self) -> float | None:
        return self.as_float() / self.count if self.count else None


class Sum:
    """The sum: an int if all values are ints and it fits 64 bits, otherwise a float."""

    __slots__ = ("_total",)

    def __init__(self) -> None:
        self._total = _Total()

    def add(self, value: Any) -> None:
        self._total.add(value)

    def result(self) -> Any:
        ints = self._total.ints
        if not self._total.floats and INT_MIN <= ints <= INT_MAX:
            return ints
        return self._total.as_float()


class Average:
    """The mean as a float, or null if there were no numbers."""

    __slots__ = ("_total",)

    def __init__(self) -> None:
        self._total = _Total()

    def add(self, value: Any) -> None:
        self._total.add(value)

    def result(self) -> Any:
        return self._total.mean()


class DecimalSum(Sum):
    """A sum whose input may have decimals. Then it is exact, and is rounded once.

    Floats count as their repr if a decimal follows. Converting them is too slow for other input.
    """

    __slots__ = ("_decimals", "_exact", "_location")

    def __init__(self, location: str) -> None:
        super().__init__()
        self._location = location
        self._decimals = 0  # how many were added
        self._exact = Decimal(0)  # the sum of those and of the finite floats

    def add(self, value: Any) -> None:
        if isinstance(value, Decimal):
            self._decimals += 1
            self._exact = EXACT.add(self._exact, value)
            return
        self._total.add(value)
        if isinstance(value, float) and math.isfinite(value):
            self._exact = EXACT.add(self._exact, to_decimal(value))

    def _divided(self, count: int) -> Decimal:
        total = self._total.special or EXACT.add(self._exact, self._total.ints)
        return calculate(self._location, CONTEXT.divide, total, count)

    def result(self) -> Any:
        return self._divided(1) if self._decimals else super().result()


class DecimalAverage(DecimalSum):
    """A mean whose input may have decimals."""

    __slots__ = ()

    def result(self) -> Any:
        if self._decimals:
            return self._divided(self._decimals + self._total.count)
        return self._total.mean()


class Deviation:
    """The standard deviation (Welford's algorithm), or null if there are too few numbers."""

    __slots__ = ("_correction", "_count", "_mean", "_squares")

    def __init__(self, sample: bool) -> None:
        self._correction = int(sample)  # Bessel's correction
        self._count = 0
        self._mean = self._squares = 0.0

    def add(self, value: Any) -> None:
        if not is_number(value):
            if not isinstance(value, Decimal):
                return
            value = float(value)
        self._count += 1
        difference = value - self._mean
        self._mean += difference / self._count
        self._squares += difference * (value - self._mean)

    def result(self) -> Any:
        if self._count <= self._correction:
            return None
        return math.sqrt(self._squares / (self._count - self._correction))


class Percentiles:
    """The percentiles of the numbers; each is null if there were no numbers."""

    __slots__ = ("_has_decimal", "_interpolates", "_location", "_numbers", "_quantiles")

    def __init__(self, location: str, quantiles: list[float], interpolates: bool) -> None:
        self._location, self._has_decimal = location, False
        self._quantiles = quantiles
        self._interpolates = interpolates
        self._numbers: list[Any] = []

    def add(self, value: Any) -> None:
        if is_number(value) and value == value:
            self._numbers.append(value)
        elif isinstance(value, Decimal):
            self._has_decimal = True
            self._numbers.append(value)

    def result(self) -> list[Any]:
        numbers = in_order(self._numbers, order_key if self._has_decimal else None)
        return [self._at(numbers, quantile) if numbers else None for quantile in self._quantiles]

    def _at(self, numbers: list[Any], quantile: float) -> Any:
        if not self._interpolates:
            found = numbers[max(math.ceil(len(numbers) * quantile) - 1, 0)]
            return calculate(self._location, Decimal, found) if self._has_decimal else float(found)
        if self._has_decimal:
            at, share = EXACT.divmod(EXACT.multiply(to_decimal(quantile), len(numbers) - 1), 1)
            ends = numbers[int(at)], numbers[int(at) + bool(share)]
            return calculate(self._location, interpolated, *ends, EXACT.normalize(share))
        rank = quantile * (len(numbers) - 1)
        low = numbers[int(rank)]
        return float(low + (numbers[math.ceil(rank)] - low) * (rank - int(rank)))
