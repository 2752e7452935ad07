"""Forms of calls that a handle rewrites as plainer ones, before its backend sees them.

`upsert`, mappings of documents and `batch_size` are thus implemented once, for all backends.
"""

from __future__ import annotations

from collections.abc import Callable, Iterable, Mapping
from contextlib import suppress
from functools import partial, wraps
from typing import TYPE_CHECKING, Any

from velocity._core.engine import checked_pair, without_unset
from velocity._core.errors import DuplicateKeyError, NotFoundError
from velocity._core.limits import within
from velocity.py.api.methods import CALL_CHECKS, Access, Target, method_names
from velocity.py.language.id_field import ID
from velocity.py.runtime.deferred import Deferred

if TYPE_CHECKING:
    from velocity.py.api.collection import Collection
    from velocity.py.api.writes import filtered_writes
else:
    filtered_writes = Deferred(globals(), "velocity.py.api.writes.filtered_writes")


_TAKE_PAIRS = method_names(by_id="many", access=Access.WRITE, removes=False)
_DEFINITIONS = method_names(target=Target.COLLECTION, changes_catalog=True)


def is_plain(name: str, args: tuple[Any, ...], kwargs: Mapping[str, Any]) -> bool:
    """Whether a call of a collection's method can be sent as it is."""
    if name in _DEFINITIONS:  # see DefinitionChanges
        return False
    if name == "update":
        return "upsert" not in kwargs
    if name in _TAKE_PAIRS:
        return isinstance(args[0] if args else kwargs.get("pairs"), (list, tuple))
    return "batch_size" not in kwargs


def takes_pairs[**P, T](method: Callable[P, T]) -> Callable[P, T]:
    """Let a method that takes `pairs` take a mapping instead. Check lazy pairs as it reads them."""
    run: Callable[..., T] = method

    @wraps(method)
    def call(collection: Collection, /, pairs: Any, **kwargs: Any) -> T:
        if isinstance(pairs, Mapping):
            pairs = list(pairs.items())
        elif not isinstance(pairs, (list, tuple, str)) and isinstance(pairs, Iterable):
            pairs = map(partial(checked_pair, collection.name), pairs)
        return run(collection, pairs, **kwargs)

    wrapper: Callable[..., T] = call
    return wrapper


def accepts_batch_size[**P](method: Callable[P, int]) -> Callable[P, int]:
    """Implement the `batch_size` argument of a write by filter, which does not receive it."""
    run: Callable[..., int] = method
    name = method.__name__

    @wraps(method)
    def call(collection: Collection, /, *args: Any, **kwargs: Any) -> int:
        if kwargs.get("batch_size") is None:
            kwargs.pop("batch_size", None)
            return run(collection, *args, **kwargs)
        args = CALL_CHECKS[name].apply(collection, args, kwargs)
        return within(kwargs.pop("timeout", None), collection._in_batches, name, args, kwargs)

    wrapper: Callable[..., int] = call
    return wrapper


def accepts_upsert[**P](update: Callable[P, int]) -> Callable[P, int]:
    """Implement the `upsert` argument of `update`, which does not receive it."""
    run: Callable[..., int] = update

    @wraps(update)
    def call(collection: Collection, /, *args: Any, upsert: bool = False, **kwargs: Any) -> int:
        return (upsert_by_id if upsert else run)(collection, *args, **kwargs)

    wrapper: Callable[..., int] = call
    return wrapper


def upsert_by_id(
    collection: Collection, id: str, fields: Any, *, array_filters: Any = None, **options: Any
) -> int:
    """Update a document or else insert it. Exactly one of these steps takes effect."""
    with suppress(NotFoundError):  # the insert reports a dropped collection
        return collection.update(id, fields, array_filters=array_filters, **options)
    update = filtered_writes.CompiledUpdate(collection, without_unset(fields), None, array_filters)
    with collection._attempts("update") as attempts:
        while attempts.begin():
            with suppress(DuplicateKeyError):
                return collection.insert(id, update.new_document({ID: id}).fields, **options)
            with suppress(NotFoundError):
                return collection.update(id, fields, array_filters=array_filters, **options)
