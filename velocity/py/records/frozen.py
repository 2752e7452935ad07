"""Frozen dataclasses for the modules that every program imports.

`dataclasses` imports `inspect`, and the two take longer than the core. These classes have the
methods of a frozen dataclass, and import that module only when their fields are inspected.
"""

import sys
from functools import cache
from typing import Any, NoReturn, dataclass_transform


@dataclass_transform(frozen_default=True)
def frozen_dataclass[T](cls: type[T]) -> type[T]:
    """Like `dataclass(frozen=True)`, for a class with plain defaults and without base classes."""
    names = tuple(cls.__annotations__)

    def set_attribute(self: Any, name: str, value: Any) -> None:
        if type(self) is cls or name in names:
            _reject(f"cannot assign to field {name!r}")
        object.__setattr__(self, name, value)

    def delete_attribute(self: Any, name: str) -> None:
        if type(self) is cls or name in names:
            _reject(f"cannot delete field {name!r}")
        object.__delattr__(self, name)

    attributes = {
        "__init__": vars(cls).get("__init__") or _constructor(cls),
        "__setattr__": set_attribute,
        "__delattr__": delete_attribute,
        "__repr__": _repr,
        "__eq__": _equals,
        "__hash__": _hash,
        "__replace__": _replace,
        "__match_args__": names,
        "__dataclass_fields__": _Description(cls, "__dataclass_fields__"),
        "__dataclass_params__": _Description(cls, "__dataclass_params__"),
    }
    for name, attribute in attributes.items():
        setattr(cls, name, attribute)
    return cls


class _Description:
    """A class attribute that `dataclasses` computes on first use."""

    def __init__(self, cls: type, name: str) -> None:
        self._cls, self._name = cls, name

    def __get__(self, instance: object, owner: type | None = None) -> Any:
        return getattr(_standard_dataclass(self._cls), self._name)


@cache
def _standard_dataclass(cls: type) -> type:
    """Return another class with the same fields, since other threads may be using this one."""
    from dataclasses import dataclass

    namespace = {"__annotations__": cls.__annotations__, "__module__": cls.__module__}
    return dataclass(frozen=True)(type(cls.__name__, (), namespace | _defaults(cls)))


def _defaults(cls: type) -> dict[str, Any]:
    return {name: vars(cls)[name] for name in cls.__annotations__ if name in vars(cls)}


def _constructor(cls: type) -> Any:
    """Return an `__init__` whose parameters are the fields."""
    names = tuple(cls.__annotations__)
    assign = object.__setattr__

    def initialize(self: object, *values: Any) -> None:
        for name, value in zip(names, values, strict=True):
            assign(self, name, value)

    parameters = ", ".join(("self", *names))
    namespace = vars(sys.modules[cls.__module__]) | {"initialize": initialize}  # for annotations
    exec(f"def __init__({parameters}): initialize({parameters})", namespace)
    constructor = namespace["__init__"]
    constructor.__qualname__ = f"{cls.__qualname__}.__init__"
    constructor.__defaults__ = tuple(_defaults(cls).values())
    constructor.__annotations__ = cls.__annotations__ | {"return": None}
    return constructor


def _reject(message: str) -> NoReturn:
    from dataclasses import FrozenInstanceError

    raise FrozenInstanceError(message)


def _replace(record: Any, /, **changes: Any) -> Any:
    from dataclasses import replace

    return replace(record, **changes)


def _repr(record: Any) -> str:
    shown = (f"{name}={getattr(record, name)!r}" for name in record.__match_args__)
    return f"{type(record).__qualname__}({', '.join(shown)})"


def _values(record: Any) -> tuple[Any, ...]:
    return tuple(getattr(record, name) for name in record.__match_args__)


def _equals(record: Any, other: object) -> Any:
    return _values(record) == _values(other) if type(other) is type(record) else NotImplemented


def _hash(record: Any) -> int:
    return hash(_values(record))
