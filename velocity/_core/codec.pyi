"""Encodes messages between processes. Also exposes the C codec, which the engine calls directly, to
tests and benchmarks.
"""

from collections.abc import Buffer, Callable, Iterable, Mapping
from datetime import datetime
from typing import Any, final

def hash64(data: Buffer, seed: int = 0) -> int:
    """Return the XXH3-64 hash of a contiguous buffer."""

def dict_layout_holds() -> bool: ...
def message_encode(
    fields: dict[str, Any], mark: Callable[[Any], Any], size_max: int, tuples: bool = True
) -> bytes:
    """Encode a dict. Raises SchemaError if the result would exceed `size_max` bytes.

    For a value that documents cannot hold, `mark` returns a substitute or its encoded bytes. If
    `tuples` is false, tuples are encoded as lists.
    """

@final
class CallEncoder:
    """Encodes calls of one method, which differ only in their arguments.

    `fields` are the constant fields of the message. `check` is called with each message that
    contains a marker. `mark` and `size_max` are as for message_encode.
    """
    def __init__(
        self,
        fields: dict[str, Any],
        mark: Callable[[Any], Any],
        check: Callable[[bytes], Any],
        size_max: int,
    ) -> None: ...
    def encode(self, args: tuple[Any, ...], kwargs: dict[str, Any]) -> bytes:
        """Encode a call: the constant fields, "kwargs" unless it is empty, then "args"."""

def message_decode(
    message: bytes, unmark: Callable[[Any], Any], raw_level: int = -1
) -> dict[str, Any]:
    """Decode a message into a dict. Raises ValueError if it is malformed.

    `unmark` converts a marker's substitute back to a value. A list nested `raw_level` containers
    deep in a field is returned undecoded, as bytes.
    """

def sized_join(head: bytes, parts: Iterable[bytes]) -> bytes:
    """Return `head` followed by each part, prefixed with its four-byte size."""

def sized_split(data: bytes, at: int) -> list[bytes] | None:
    """Split the output of sized_join, starting at offset `at`. Return None if it is truncated."""

def decode_time(ns: int) -> datetime:
    """Convert ns since the Unix epoch to an aware datetime, rounded down to microseconds."""

def encode_scalar(value: Any) -> bytes:
    """Encode a value that has no field names, with its tag."""

class Codec:
    """Encodes and decodes documents with its own name dictionary. Thread-safe."""

    def __init__(self) -> None: ...
    def encode(self, fields: Mapping[str, Any]) -> bytes:
        """Encode a Mapping as a body. Raises SchemaError for an unsupported value."""

    def decode(self, body: bytes) -> dict[str, Any]:
        """Decode a body into a dict. Raises ValueError if it is malformed."""

    def decode_field(self, body: bytes, name: str) -> Any:
        """Decode one field. Raises KeyError if it is absent."""

    def has_field(self, body: bytes, name: str) -> bool: ...
    def field_names(self, body: bytes) -> list[str]:
        """Return the names of a body's fields, in order."""

    def validate(self, body: bytes) -> None:
        """Check every byte. Raises ValueError(reason, offset)."""

    def equal(self, a: bytes, b: bytes) -> bool:
        """Return whether two bodies are equal as objects."""

    def matches(self, body: bytes, expected: bytes) -> bool:
        """Return whether every field of `expected` equals the body's."""

    def merge(self, base: bytes, changes: bytes) -> bytes:
        """Merge `changes` into `base`. Raises ValueError if malformed or too large."""

    def encode_edits(self, update: Any) -> bytes | None:
        """Encode an update as an edit program, or return None if it is not covered."""

    def edit(self, base: bytes, edits: bytes) -> bytes | None:
        """Return the edited body, or None if declined. Raises ValueError for an invalid program."""

    def path_values(self, body: bytes, path: str) -> list[tuple[Any, ...]]:
        """Return the values at a dotted path, in order: (value,) for each, or () where it is
        missing. Raises ValueError for an invalid path.
        """

    def path_value(self, body: bytes, path: str) -> tuple[Any, ...] | None:
        """Look up a path directly. Return (value,), () if it is missing, or None if it crosses a
        list.
        """

    def field_key(self, body: bytes, path: str, limit: int = ...) -> bytes | None:
        """Return the order key of the value at a path, or of null if it is missing. Return None if
        the key would exceed `limit`.
        """

    @property
    def memory(self) -> int:
        """Memory use of the name dictionary, in bytes."""

    def names(self) -> list[str]:
        """Return all names in the order of their numbers, which start at 1."""

    def number(self, name: str) -> int:
        """Return the number of a name, or 0 if it has none."""

    def export_names(self, first: int = 1) -> bytes:
        """Encode the names from number `first` on, as in the log's DEFINE operation."""

    def import_names(self, payload: bytes) -> None:
        """Add exported names. Raises ValueError if they conflict with existing ones."""

class SchemaCheck:
    """A schema compiled with a codec's name dictionary. Keeps the codec alive."""

    def __init__(self, codec: Codec, schema: tuple[bool, list[tuple[Any, ...]]]) -> None:
        """`schema` is (strict, [(name, type number, required[, default])])."""

    def fit(self, body: bytes, mode: int = 1) -> bytes:
        """Validate a body and return its stored form.

        `mode` is 0 for a complete document, 1 to also fill in defaults, or 2 for a partial one.
        Raises SchemaError if the body does not conform, or ValueError if it is malformed.
        """
