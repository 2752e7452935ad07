"""Accumulator states for sums, means, deviations and percentiles.

Sums of ints are exact. Sums of floats are compensated with a second double (Knuth's TwoSum), so
that document order does not matter. accumulator.h has the same algorithm and identical results.
"""

from __future__ import annotations

import math
from typing import Any

from velocity.py.values.ordering import INT_MAX, INT_MIN, is_number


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
        return self._total.as_float() / self._total.count if self._total.count else None


class Deviation:
    """The standard deviation (Welford's algorithm), or null if there are too few numbers."""

    __slots__ = ("_correction", "_count", "_mean", "_squares")

    def __init__(self, sample: bool) -> None:
        self._correction = int(sample)  # Bessel's correction
        self._count = 0
        self._mean = self._squares = 0.0

    def add(self, value: Any) -> None:
        if not is_number(value):
            return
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

    __slots__ = ("_interpolated", "_numbers", "_quantiles")

    def __init__(self, quantiles: list[float], interpolated: bool) -> None:
        self._quantiles = quantiles
        self._interpolated = interpolated
        self._numbers: list[float] = []

    def add(self, value: Any) -> None:
        if is_number(value) and value == value:
            self._numbers.append(value)

    def result(self) -> list[Any]:
        numbers = sorted(self._numbers)
        return [self._at(numbers, quantile) if numbers else None for quantile in self._quantiles]

    def _at(self, numbers: list[float], quantile: float) -> float:
        if not self._interpolated:
            return float(numbers[max(math.ceil(len(numbers) * quantile) - 1, 0)])
        rank = quantile * (len(numbers) - 1)
        low = numbers[int(rank)]
        return float(low + (numbers[math.ceil(rank)] - low) * (rank - int(rank)))
