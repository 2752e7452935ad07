from collections.abc import Callable, Mapping, Set
from typing import Any, final

from velocity._core.document import Document

_Decode = Callable[[Any], Any]

ROOT: str  # the field of a document whose model is not serialized as an object
INVALID: tuple[type[Exception], ...]  # raised for a value that does not fit a model

@final
class Origin: ...

FOREIGN: Origin  # the value is not part of a pydantic model
INFER: Origin  # pydantic derives the JSON form from the value's type

@final
class Attributes:
    def __init__(
        self, attributes: dict[str, str], constants: dict[str, Any] | None = None, unset: Any = ...
    ) -> None:
        """`attributes` is keyed by stored name. One whose value is `unset` is omitted."""

class Encoder:
    """A subclass defines `_encoder_of(value)` and `_json_names(fields, json)`."""

    def encode(self, value: Any, json: Any = ...) -> Any:
        """Return the stored form of a value, given its JSON form or an `Origin`."""
    def is_same(self, a: Any, b: Any) -> bool:
        """Whether two values certainly have equal parts of equal classes. 1 is the same as 1.0."""

class Decoder:
    def __call__(self, value: Any) -> Any: ...

def checked(value: Any, kind: Any) -> Any: ...

@final
class Keep(Decoder):
    def __init__(self, kind: type, otherwise: _Decode) -> None: ...

@final
class WithArgument(Decoder):
    def __init__(self, function: Callable[[Any, Any], Any], argument: Any) -> None: ...

@final
class Items(Decoder):
    def __init__(self, item: _Decode, make: _Decode) -> None: ...

@final
class Fields(Decoder):
    def __init__(
        self,
        decoders: dict[str, _Decode],
        make: Callable[..., Any] = ...,
        by_position: bool = False,
    ) -> None:
        """`decoders` is not copied, so that it can be filled later for a recursive class.

        Set `by_position` if the parameters of `make` have the same order, which is faster.
        """

@final
class Instances(Decoder):
    model: Any
    names: frozenset[str]  # the stored field names
    def __init__(
        self, model: Any, names: frozenset[str], read: _Decode, accepts: Any = ...
    ) -> None: ...

@final
class Special:
    attribute: str
    stored: str  # its name in the stored form of an instance
    input: str  # the name under which the model's reader finds it
    aliases: frozenset[str]  # all of its names
    implicit: bool  # whether it was recognized by its alias
    def __init__(
        self, attribute: str, stored: str, input: str, aliases: frozenset[str]
    ) -> None: ...

class BindingBase[T]:
    def key(self, id: Any) -> Any:
        """Return the document id for a value of the id field. The backend rejects other values."""
    def own_id(self, value: Any) -> str | None:
        """Return the document id that an instance's id field specifies, if it is set."""
    def own_version(self, value: Any) -> int | None:
        """Return the value of an instance's version field, if it is set."""
    def own_revision(self, value: Any) -> str | None:
        """Return the value of an instance's revision field, if it is set."""
    def instance(self, collection: str, document: Document) -> T:
        """Return the instance for a document. Raises SchemaError."""
    def try_claim(self, collection: Any, filter: Any, update: Any, sort: Any, compile: Any) -> Any:
        """Make one attempt of `find_one_and_update`. `compile` is the class `CompiledUpdate`.

        Return the new instance, or None if nothing matches. NotImplemented means that nothing was
        written: the collection is not embedded, or there was a conflict or an invalid document.
        """
    def read(
        self,
        collection: str,
        id: str,
        version: int,
        fields: Mapping[str, Any],
        revision: str | None = None,
    ) -> T:
        """Return the instance for the parts of a document. Raises SchemaError."""
    def fields(
        self,
        collection: str,
        id: str,
        value: Any,
        declared: Any,
        new: bool,
        read_stored: Any = None,
    ) -> Any:
        """Return the fields to store for an instance or a dict. Raises SchemaError.

        See py/schema/validated.py for the rule, and for `Declarations` and `ReadStored`. An
        instance without computed fields needs no more if its values have the declared classes, or
        if it reads back the same.
        """
    def _read_back(self, id: str, version: int, fields: Any) -> T:
        """Return the instance for fields that are about to be written. Raises one of INVALID."""
    def _stored(self, id: str, value: Any, kept: Set[str]) -> Any:
        """Return the fields of an instance. Of the special ones, only those in `kept` stay."""

@final
class ByShape[T]:
    def __init__(self, function: Callable[[dict[str, Any]], T]) -> None: ...
    def __len__(self) -> int: ...
    def convert(self, otherwise: _Decode, value: Any) -> Any:
        """Apply the result of `get`, which is a function, or else `otherwise` to the value."""
    def get(self, value: Any) -> T | None:
        """Return the function's result, or None for anything but a small dict."""
