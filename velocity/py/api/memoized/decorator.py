"""db.memoize: the decorator, as a method of the synchronous and the asyncio database."""

from __future__ import annotations

from collections.abc import Callable
from typing import TYPE_CHECKING, Any, overload

from velocity._core.foreign import TimeToLive

if TYPE_CHECKING:
    from velocity.py.api.memoized.functions import Memoized


@overload
def memoize[**P, T](self: object, function: Callable[P, T], /) -> Memoized[P, T]: ...
@overload
def memoize[**P, T](
    self: object,
    /,
    *,
    ttl: TimeToLive | None = None,
    collection: str | None = None,
    key: Callable[..., Any] | None = None,
    type: Any = None,
) -> Callable[[Callable[P, T]], Memoized[P, T]]: ...
def memoize(
    self: object,
    function: Any = None,
    /,
    *,
    ttl: TimeToLive | None = None,
    collection: str | None = None,
    key: Callable[..., Any] | None = None,
    type: Any = None,
) -> Any:
    """Cache the results of a function or coroutine function in this database.

    Use it as a decorator, with or without arguments. If several threads or tasks call the function
    with the same arguments concurrently, one computes the result and the others wait for it.
    Exceptions are not cached.

    A cached result equals the function's own and has its type. Models, enums and named tuples
    require the function's return annotation, or `type`. A result that cannot be stored is returned
    without being cached, and causes a `UsageWarning`.

    Args:
        function: The function to decorate. Generator functions are not supported.
        ttl: Time to live of a result, in seconds or as a `timedelta`. None means no expiry.
        collection: The name of the collection for the results, which is created if necessary.
            Required unless the database is in memory. Several functions can use the same
            collection, and each has its own results.
        key: A function that builds the cache key from the call's arguments. By default, the key
            consists of all arguments, which must be picklable.
        type: The type of the results, such as `list[Model]`, in place of the return annotation. A
            cached result that is not valid for it is computed again.

    Returns:
        The decorated function, which also has `cache_info` and `cache_clear`.

    Raises:
        ConfigError: `collection` is required but was not given.

    Examples:
        >>> import velocity
        >>> db = velocity.open()
        >>> @db.memoize(ttl=60)
        ... def square(n):
        ...     return n * n
        >>> square(3), square(3), square.cache_info().hits
        (9, 9, 1)
    """
    from velocity.py.api.memoized.functions import memoized

    db: Any = getattr(self, "_sync", self)  # unwrap a velocity.aio database
    if function is None:
        return lambda function: memoized(db, function, ttl, collection, key, type)
    return memoized(db, function, ttl, collection, key, type)
