"""Documents as returned by reads: a record's bytes, with fields decoded on access."""

from collections.abc import Callable, Iterator, Mapping
from datetime import datetime
from typing import Any, TypeVar, final

T = TypeVar("T")

def order_key(value: Any, descending: bool = False) -> bytes:
    """Return bytes that sort as values do, across types. Equal values have equal keys.

    No key is a prefix of another, so concatenated keys sort by the first value, then the next.
    Raises SchemaError for a value that documents cannot hold.
    """

KEY_CLASSES: tuple[tuple[bytes, bytes], ...]
"""The range of first key bytes of each class of comparable types."""
EMPTY_LIST_KEY: bytes
"""Used only in sorts, where it precedes null."""

@final
class Document(Mapping[str, Any]):
    """A snapshot of one document, and a read-only mapping of its fields."""

    def __init__(self, id: str, fields: Mapping[str, Any]) -> None: ...
    @property
    def id(self) -> str: ...
    @property
    def version(self) -> int: ...
    @property
    def created(self) -> datetime: ...
    @property
    def modified(self) -> datetime: ...
    @property
    def expires(self) -> datetime | None: ...
    @property
    def staleness(self) -> float: ...
    @property
    def fields(self) -> dict[str, Any]: ...
    @property
    def _stamp(self) -> int: ...
    @property
    def _times(self) -> list[int]: ...
    def _as_version(self, version: int) -> Document: ...
    def to_dict(self) -> dict[str, Any]: ...
    def get(self, name: str, default: Any = None) -> Any: ...
    # Lists, not the views of a Mapping.
    def keys(self) -> list[str]: ...  # type: ignore[override]
    def values(self) -> list[Any]: ...  # type: ignore[override]
    def items(self) -> list[tuple[str, Any]]: ...  # type: ignore[override]
    def __getitem__(self, name: str) -> Any: ...
    def __contains__(self, name: object) -> bool: ...
    def __iter__(self) -> Iterator[str]: ...
    def __len__(self) -> int: ...
    def __eq__(self, other: object) -> bool: ...

def _copied(
    id: str,
    fields: Mapping[str, Any],
    version: int,
    times: list[int],
    read: Any = None,
    staleness: float = 0.0,
) -> Document:
    """Rebuild a pickled or copied document, with its version and times. Used by `__reduce__`."""

class Records:
    """Copies of records that were read together, shared by their documents."""

class OfDocument:
    """Base of Python classes whose instances may be backed by a document; see object_of."""

def object_of(cls: type[T], document: Document) -> T:
    """Return an instance of `cls`, a subclass of OfDocument, whose FromDocument attributes are read
    from `document`.
    """

@final
class FromDocument:
    """A non-data descriptor for an attribute that is read from the object's document. A value in
    the object's __dict__ takes precedence.
    """

    def __init__(
        self, name: str, path: str | None, make: Callable[[Any], Any] | None = None
    ) -> None:
        """`path` is the field's path, such as "spec.args" or "_id", and `make`, if given, converts
        a value stored as a string. If `path` is None, `make` computes the value from the entire
        document; a subclass of OfDocument is instantiated with object_of.
        """
    def __get__(self, holder: Any, owner: Any) -> Any: ...
