"""Documents as returned by reads: a record's bytes, with fields decoded on access."""

from collections.abc import Callable, Iterator, Mapping
from datetime import datetime
from typing import Any, final

def order_key(value: Any, descending: bool = False) -> bytes:
    """Return bytes that sort as values do, across types. Equal values have equal keys.

    Concatenated keys sort by the first value, then the next.
    Raises SchemaError for a value that a document cannot hold.
    """

KEY_CLASSES: tuple[tuple[bytes, bytes], ...]
"""The range of first key bytes of each class of comparable types."""
EMPTY_LIST_KEY: bytes
"""Used only in sorts, where it precedes null."""

@final
class Document(Mapping[str, Any]):
    """A snapshot of one document, and a read-only mapping of its fields.

    Reads return documents. Later writes do not change them, and fields are decoded on access. You
    can also construct one to pass to `insert` or `put`. A document equals a dict with the same
    fields, and another document with the same id and fields.

    The id is `document.id`, and not a field. `to_dict` returns a dict to modify or to serialize.

    Args:
        id: The document's id, 1 to 1024 bytes of UTF-8.
        fields: The document's fields.

    Raises:
        SchemaError: The id is invalid, or `fields` is not a mapping.
    """

    def __init__(self, id: str, fields: Mapping[str, Any]) -> None: ...
    @property
    def id(self) -> str:
        """The document's id, unique within its collection."""
    @property
    def version(self) -> int:
        """The version number: 1 after the insert, incremented by each write.

        It is 0 if the document was not read from a database. A copy has the version, revision and
        times of its original.
        """
    @property
    def revision(self) -> str | None:
        """An opaque string that identifies this state of the document, for `expected_revision`.

        Every write changes it. Unlike `version`, it is not reused after the document is deleted or
        expires. Compare it only for equality. It is `None` if the document was not read from a
        database, or if its transaction has not committed yet.
        """
    @property
    def created(self) -> datetime:
        """The time of insertion in UTC, or `None` if not read from a database."""
    @property
    def modified(self) -> datetime:
        """The time this version was written in UTC, or `None` if not read from a database."""
    @property
    def expires(self) -> datetime | None:
        """The expiry time in UTC, or `None` if the document never expires."""
    @property
    def staleness(self) -> float:
        """The replication lag in seconds of the node that served the read.

        It is 0.0 unless the read used a weaker consistency level than the collection's.
        """
    @property
    def fields(self) -> dict[str, Any]:
        """The fields as a mutable dict, created on first access and then reused.

        Modifying it changes neither the database nor `document[name]`. To store the changes, pass
        the document to a write such as `put`.
        """
    @property
    def _stamp(self) -> int: ...
    @property
    def _times(self) -> list[int]: ...
    @property
    def _revision_stamp(self) -> int: ...
    def _as_version(self, version: int) -> Document: ...
    def _as_revision(self, stamp: int) -> Document: ...
    def to_dict(self, id_field: str | None = None) -> dict[str, Any]:
        """Return a new dict of all fields.

        Args:
            id_field: Also include the document's id under this name, as the first key.

        Raises:
            SchemaError: The document has a field named `id_field`, with another value.
        """
    def get(self, name: str, default: Any = None) -> Any:
        """Return the value of a field, or `default` if the document does not have it.

        Args:
            name: The name of a top-level field.
            default: The value to return if the field is missing.
        """
    # Lists, not the views of a Mapping.
    def keys(self) -> list[str]:  # type: ignore[override]
        """Return a list of the field names, in order."""
    def values(self) -> list[Any]:  # type: ignore[override]
        """Return a list of the field values, in order."""
    def items(self) -> list[tuple[str, Any]]:  # type: ignore[override]
        """Return a list of the `(name, value)` pairs, in order."""
    def __getitem__(self, name: str) -> Any: ...
    def __contains__(self, name: object) -> bool: ...
    def __iter__(self) -> Iterator[str]: ...
    def __len__(self) -> int: ...
    def __eq__(self, other: object) -> bool: ...

def revision_of(stamp: int, version: int) -> str | None:
    """Return the revision for a commit timestamp and a version, or None without a timestamp."""

def revision_parts(revision: object) -> tuple[int, int]:
    """Invert `revision_of`. Raises SchemaError for any other value."""

def _copied(
    id: str,
    fields: Mapping[str, Any],
    version: int,
    times: list[int],
    read: Any = None,
    staleness: float = 0.0,
    part_of: str | None = None,
) -> Document:
    """Rebuild a pickled or copied document, with its version and times. Used by `__reduce__`."""

class Records:
    """Copies of records that were read together, shared by their documents."""

class OfDocument:
    """Base of Python classes whose instances may be backed by a document; see object_of."""

def object_of[T](cls: type[T], document: Document) -> T:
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
