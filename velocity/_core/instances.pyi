from collections.abc import Callable
from typing import Any, final

_Decode = Callable[[Any], Any]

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

class Decoder:
    def __call__(self, value: Any) -> Any: ...

def checked(value: Any, kind: Any) -> Any: ...

@final
class Keep(Decoder):
    def __init__(self, kind: type, otherwise: _Decode) -> None: ...

@final
class Items(Decoder):
    def __init__(self, item: _Decode, make: _Decode) -> None: ...

@final
class Fields(Decoder):
    def __init__(self, decoders: dict[str, _Decode], make: Callable[..., Any] = ...) -> None:
        """`decoders` is not copied, so that it can be filled later for a recursive class."""

@final
class Instances(Decoder):
    model: Any
    names: frozenset[str]  # the stored field names
    def __init__(
        self, model: Any, names: frozenset[str], read: _Decode, accepts: Any = ...
    ) -> None: ...
