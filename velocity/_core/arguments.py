"""Argument checks and their errors. Each call checks an argument once."""

from collections.abc import Iterable, Iterator, Mapping
from typing import Any, Literal, TypedDict

from velocity._core.errors import ConfigError, SchemaError
from velocity._core.foreign import Default, plain
from velocity._core.limits import checked


class AnyTies(tuple[tuple[str, int], ...]):
    """A sort that does not end with the id, for claims and the library's own reads.

    An index does not have its equal keys in id order, so each call would read all of them.

    Attributes:
        given: The caller's form of the sort, by which plans are cached.
    """

    given: Any

    def __repr__(self) -> str:
        return repr(self.given)


class Retired(TypedDict, total=False):
    """The options that earlier manuals taught, and that have no effect."""

    native_types: Literal[True] | None


def check_retired(options: Mapping[str, Any], call: str) -> None:
    for name, value in options.items():
        if name not in Retired.__optional_keys__:
            raise TypeError(f"{call}() got an unexpected keyword argument {name!r}")
        if (flag := plain(value)) is False:
            raise ConfigError(
                "new collections and queues always store decimals, dates and naive datetimes",
                remedy=f"Remove {name}=False",
            )
        if flag is not None and flag is not True:
            raise ConfigError(f"{name} must be True or False, got {flag!r:.80}")


def as_object(what: str, fields: Any, default: Default | None = None) -> Mapping[Any, Any]:
    """Return `fields` as a Mapping, converting it if necessary. Raises SchemaError."""
    mapping = fields if isinstance(fields, Mapping) else plain(fields, default)
    if not isinstance(mapping, Mapping):
        kind = type(fields).__name__
        raise SchemaError(f"{what} must be a dict or another Mapping, got {kind}")
    return mapping


def each(items: Iterable[Any], verb: str, what: str) -> Iterator[Any]:
    """Return an iterator over the argument of `verb`_many. Rejects a single str."""
    if isinstance(items, str):
        raise SchemaError(f"{verb}_many requires an iterable of {what}, got a string. Use {verb}()")
    try:
        return iter(items)
    except TypeError:
        kind = type(items).__name__
        raise SchemaError(f"{verb}_many requires an iterable of {what}, got {kind}") from None


def is_absent(argument: Any) -> bool:
    """Whether a filter or a sort is None or empty."""
    return argument is None or (isinstance(argument, (Mapping, list, tuple)) and not argument)


def with_lists(argument: Any) -> Any:
    """Replace the iterators in an argument with lists, as a client does when it sends them."""

    def listed(value: Any) -> Any:
        if isinstance(value, dict):
            return {name: listed(item) for name, item in value.items()}
        if type(value) in (list, tuple):
            return type(value)([listed(item) for item in value])
        return [listed(item) for item in checked(value)] if isinstance(value, Iterator) else value

    try:
        return listed(argument)
    except RecursionError:  # the call rejects such nesting
        return argument


def has_id_order(filter: Any, sort: Any) -> bool:
    """Whether a query returns its documents in id order, as one without a filter or a sort does."""
    return is_absent(sort) and (filter is None or (isinstance(filter, Mapping) and not filter))


def name_bytes(name: Any, size_max: int) -> bytes:
    """Validate a collection's name and return it as UTF-8."""
    if not isinstance(name, str):
        raise SchemaError(f"collection name must be a string, got {type(name).__name__}")
    try:
        encoded = name.encode()
    except UnicodeEncodeError:
        raise SchemaError(f"collection name must be valid Unicode, got {name!r:.80}") from None
    if not 1 <= len(encoded) <= size_max or b"\0" in encoded:
        raise SchemaError(
            f"collection name must be 1 to {size_max} bytes of UTF-8 without NUL, got {name!r:.80}"
        )
    return encoded
