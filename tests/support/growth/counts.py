"""The two sizes, the counts, and how much each count may grow between the sizes."""

from collections.abc import Collection, Mapping

# Documents. SMALL exceeds the pages of a scan, and LARGE the size up to which plans prefer a scan.
SMALL, LARGE = SIZES = 2_100, 21_000

Counts = dict[str, int]

# Differences that are not growth: a deeper tree, a longer page, a probe of a slow server.
TOLERANCE: Counts = {
    "documents": 100,
    "disk_bytes": 192 << 10,
    "wire_bytes": 8 << 10,
    "round_trips": 3,
    "python_calls": 1_000,
    "memory": 192 << 10,
}
CONSTANT_RATIO = 1.2
LINEAR_RATIO = 2 * LARGE / SMALL  # buffers double, and a sort has a logarithmic factor
# Much of the small database fits the cache. In the large one, each document may cost two pages.
LINEAR_DISK_BYTES = LARGE * (8 << 10)

# Kinds of growth. Each is the set of the counts that may be linear; the others must be constant.
CONSTANT: frozenset[str] = frozenset()
SCAN = CONSTANT | {"documents", "disk_bytes"}  # reads everything in place, for a small result
STREAM = SCAN | {"wire_bytes", "round_trips", "python_calls"}
LINEAR = STREAM | {"memory"}


def excessive(
    small: Counts, large: Counts, linear: Collection[str], bounds: Mapping[str, int]
) -> set[str]:
    """Return the names of the counts that have grown more than they may. See Case."""
    if "disk_bytes" in linear:
        bounds = {"disk_bytes": LINEAR_DISK_BYTES, **bounds}

    def limit(name: str) -> float:
        ratio = LINEAR_RATIO if name in linear else CONSTANT_RATIO
        return max(small[name] * ratio + TOLERANCE[name], bounds.get(name, 0))

    return {name for name in TOLERANCE if large[name] > limit(name)}
