"""Documents as they are read: a record's bytes, decoded field by field when asked for."""

from collections.abc import Callable, Iterator, Mapping
from datetime import datetime
from typing import Any, TypeVar, final

T = TypeVar("T")

def order_key(value: Any, descending: bool = False) -> bytes:
    """Bytes that compare as values do, across types; equal values have equal bytes. No key is the
    beginning of another, so joined keys order by the first value, then the next.

    Raises: SchemaError for what no document could hold.
    """

KEY_CLASSES: tuple[tuple[bytes, bytes], ...]
"""The first bytes of the keys of types that are compared with each other, from and to."""
EMPTY_LIST_KEY: bytes
"""Only in sorts, where it comes before null."""

@final
class Document(Mapping[str, Any]):
    """A snapshot of one document: later writes do not change it. Also a mapping of its fields."""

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
    # Lists, where a Mapping's are views.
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
    """What `__reduce__` names: a copy of a document that was read, with its version and times."""

class Records:
    """Copies of records that were read together, for the documents that are made of them."""

class OfDocument:
    """Base of Python classes whose objects may stand for a document: object_of makes those."""

def object_of(cls: type[T], document: Document) -> T:
    """An object of a class derived from OfDocument that stands for a document: its attributes are
    those that the class has as FromDocument."""

@final
class FromDocument:
    """Stands in a class for an attribute that an object takes from its document. The object's own
    value goes before it, so it is asked only for one that is not there yet."""

    def __init__(
        self, name: str, path: str | None, make: Callable[[Any], Any] | None = None
    ) -> None:
        """path: of the field, such as "spec.args", or "_id", and make: what makes the value of one
        that the document holds as text, None: it is the value. path None: make has the value of the
        whole document; if it is a class derived from OfDocument, by object_of."""
    def __get__(self, holder: Any, owner: Any) -> Any: ...
