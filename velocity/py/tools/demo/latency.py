"""A compact latency histogram for one kind of operation.

Buckets grow by 1/32, so percentiles are accurate to 3 %. One thread may add while others read.
"""

from collections.abc import Mapping

_STEPS = 5  # bits of precision: 32 buckets per power of two


def _middle(bucket: int) -> float:
    """Return the midpoint of a bucket in nanoseconds."""
    shift = max(0, (bucket >> _STEPS) - 1)
    low = (bucket - (shift << _STEPS)) << shift
    return low + ((1 << shift) - 1) / 2


class Latencies:
    def __init__(self, buckets: Mapping[int, int] | None = None) -> None:
        self.buckets: dict[int, int] = dict(buckets or {})

    @property
    def count(self) -> int:
        return sum(self.buckets.values())

    def add(self, nanoseconds: int) -> None:
        shift = (nanoseconds >> _STEPS + 1).bit_length()
        bucket = (shift << _STEPS) + (nanoseconds >> shift)
        self.buckets[bucket] = self.buckets.get(bucket, 0) + 1

    def merge(self, other: Latencies) -> None:
        for bucket, count in other.buckets.copy().items():
            self.buckets[bucket] = self.buckets.get(bucket, 0) + count

    def percentile(self, part: float) -> float:
        """Return the latency in microseconds at a quantile (0 to 1), or 0 if empty."""
        left = part * self.count
        for bucket in sorted(self.buckets):
            left -= self.buckets[bucket]
            if left <= 0:
                return _middle(bucket) / 1000
        return 0.0

    def to_plain(self) -> dict[str, int]:
        return {str(bucket): count for bucket, count in self.buckets.copy().items()}

    @classmethod
    def from_plain(cls, plain: Mapping[str, int]) -> Latencies:
        return cls({int(bucket): count for bucket, count in plain.items()})
