"""`db.memoize`, which caches the results of functions in a collection."""

from typing import NamedTuple


# Defined here, because pickles name this module.
class CacheInfo(NamedTuple):
    """The cache statistics of a memoized function, as in `functools.lru_cache`.

    Attributes:
        hits: The number of calls that returned a cached result.
        misses: The number of calls that ran the function.
        maxsize: Always None, because the database's limits apply.
        currsize: The number of results in the collection.
    """

    hits: int
    misses: int
    maxsize: int | None  # always None: the database's limits apply
    currsize: int
