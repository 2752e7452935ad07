"""JSONObject: a dataclass whose fields are the keys of a JSON object.

A class declares each field once, as a dataclass does. `omitted` marks a field that is left out of
the JSON when it is empty, `named` one whose key differs from its name, and `nullable` one that may
be null. The functions that read and write a class run for every process, so they are generated from
its fields as straight-line Python, on first use. json_kinds.py has the templates.
"""

import dataclasses
import typing
from collections.abc import Callable
from datetime import tzinfo
from functools import cached_property
from string import Template
from typing import Any, ClassVar

from velocity.py.colonyos.serialization.json_keys import Keys
from velocity.py.colonyos.serialization.json_kinds import (
    NAMES,
    NULL_MAP,
    OBJECT,
    Kind,
    kind_of,
    wrong,
)
from velocity.py.colonyos.serialization.json_values import read_json

_OMITTED, _KEY, _KIND = "omitted", "key", "kind"


def omitted(default: Any) -> Any:
    """A field that JSON leaves out when it is empty. default: a value, or a class to call."""
    return _field(default, {_OMITTED: True})


def named(key: str, default: Any) -> Any:
    """A field whose JSON key differs from its name, for example because the key is a keyword."""
    return _field(default, {_KEY: key})


def nullable() -> Any:
    """A field that maps names to objects, is empty by default, and preserves a JSON null."""
    return _field(dict, {_KIND: NULL_MAP})


def _field(default: Any, metadata: dict[str, Any]) -> Any:
    if isinstance(default, type):
        return dataclasses.field(default_factory=default, metadata=metadata)
    return dataclasses.field(default=default, metadata=metadata)


class JSONObject:
    """The base class of the types that convert to and from JSON.

    Reading accepts the keys of fields in any letter case, ignores unknown keys, and uses the
    default for a missing or null key. Writing uses the default for None. For a value of the wrong
    type, both raise `SchemaError` with the class and field.
    """

    _codec: ClassVar[_Codec]

    def __init_subclass__(cls) -> None:
        cls._codec = _Codec(cls)  # not inherited, because a subclass may add fields

    def to_dict(self) -> dict[str, Any]:
        """Return the object as a dict of JSON values that shares no list or dict with it."""
        return self._codec.to_dict(self)

    def to_json(self) -> str:
        """Return the object as a JSON string."""
        return self._codec.to_json(self)

    @classmethod
    def from_dict[J: JSONObject](cls: type[J], d: dict[str, Any]) -> J:
        """Create an object from a dict of JSON values.

        Args:
            d: The dict. Its lists and dicts are copied. Unknown keys are ignored, and missing or
                None values get the default.

        Raises:
            SchemaError: If a value has the wrong type.
        """
        if not isinstance(d, dict):
            wrong(f"the data for {cls.__name__}", dict, d)
        return cls.read(d, False)

    @classmethod
    def from_json[J: JSONObject](cls: type[J], s: str | bytes) -> J:
        """Create an object from JSON.

        Args:
            s: A JSON object as a string or UTF-8 bytes. Unknown keys are ignored, and missing or
                null values get the default.

        Raises:
            SchemaError: If the JSON is invalid or a value has the wrong type.
        """
        d = read_json(s, cls.__name__)
        if type(d) is not dict:
            wrong(f"the data for {cls.__name__}", dict, d)
        return cls.read(d, True)

    @classmethod
    def read[J: JSONObject](cls: type[J], d: dict[str, Any], own: bool) -> J:
        """Like `from_dict`, but use the lists and dicts of `d` without copying if `own` is True.

        Args:
            d: A dict of JSON values.
            own: Whether the object may keep the lists and dicts of `d`.
        """
        result: J = cls._codec.read(d, own)
        return result


def view_of(valid: JSONObject, zone: tzinfo) -> dict[str, Any]:
    """Like to_dict for an encoder: no checks or copies, and times in `zone`, some as datetimes."""
    return valid._codec.view(valid, zone)


class _Codec:
    """The functions that read and write one class, each generated on first use."""

    def __init__(self, cls: type[JSONObject]) -> None:
        self._cls = cls

    @cached_property
    def to_dict(self) -> Callable[[JSONObject], dict[str, Any]]:
        return self._compile("to_dict", _to_dict)

    @cached_property
    def to_json(self) -> Callable[[JSONObject], str]:
        return self._compile("to_json", _to_json)

    @cached_property
    def read(self) -> Callable[[dict[str, Any], bool], Any]:
        return self._compile("read", _read)

    @cached_property
    def view(self) -> Callable[[JSONObject, tzinfo], dict[str, Any]]:
        return self._compile("view", _view)

    @cached_property
    def keys(self) -> Keys:
        fields, names = _fields(self._cls)
        return Keys(
            {
                each.key: names[f"TYPE_{each.name}"]._codec.keys if each.kind is OBJECT else None
                for each in fields
            }
        )

    def _compile(
        self, name: str, source: Callable[[list[_Field]], list[str]]
    ) -> Callable[..., Any]:
        fields, names = _fields(self._cls)
        exec("\n".join(source(fields)), names)  # contains only templates and field names
        function: Callable[..., Any] = names[name]
        return function


@dataclasses.dataclass(frozen=True)
class _Field:
    name: str
    key: str
    kind: Kind
    omitted: bool

    def source(self, template: str, value: str) -> str:
        """An expression of the kind, for this field."""
        words = {"value": value} | {
            word: f"{word.upper()}_{self.name}" for word in ("where", "default", "type")
        }
        return Template(template).substitute(words)


def _fields(cls: type[JSONObject]) -> tuple[list[_Field], dict[str, Any]]:
    """The class's fields, and the names that its functions use."""
    hints = typing.get_type_hints(cls)
    names = {**NAMES, "CLASS": cls, "NEW": cls.__new__}
    fields = []
    for each in dataclasses.fields(cls):  # type: ignore[arg-type]
        kind, inner = kind_of(hints[each.name], JSONObject)
        kind = each.metadata.get(_KIND, kind)
        key = each.metadata.get(_KEY, each.name)
        fields.append(_Field(each.name, key, kind, _OMITTED in each.metadata))
        names[f"WHERE_{each.name}"] = f"{cls.__name__}.{key}"
        make = each.default_factory
        default = each.default if make is dataclasses.MISSING else make()
        names[f"DEFAULT_{each.name}"] = default
        names[f"TYPE_{each.name}"] = inner
    names["KEYS"] = frozenset(each.key for each in fields)
    return fields, names


def _to_dict(fields: list[_Field]) -> list[str]:
    always, maybe = [], []
    for field in fields:
        value = field.source(field.kind.write, f"self.{field.name}")
        if field.omitted:
            maybe += [f" v = {value}", f" if v != DEFAULT_{field.name}: d[{field.key!r}] = v"]
        else:
            always.append(f"  {field.key!r}: {value},")
    return ["def to_dict(self):", " d = {", *always, " }", *maybe, " return d"]


def _to_json(fields: list[_Field]) -> list[str]:
    lines = ["def to_json(self):", " try:"]
    text = ""
    for field in fields:
        value = f"self.{field.name}"
        pair = f'"{field.key}":{{({field.source(field.kind.text, value)})}},'
        if field.omitted:
            found = f"p_{field.name}"
            lines += [
                f"  v = {value}",
                f"  {found} = '' if v == DEFAULT_{field.name} else f'{pair}'",
            ]
            pair = f"{{{found}}}"
        text += pair
    if fields[-1].omitted:
        lines += [f"  s = f'{text}'", "  return f'{{{s[:-1]}}}'"]
    else:
        lines.append(f"  return f'{{{{{text[:-1]}}}}}'")
    # For an uncommon type, fall back to to_dict, which converts the value or reports the error.
    return [
        *lines,
        " except (TypeError, ValueError, KeyError, AttributeError, RecursionError):",
        "  return JSON(CLASS.to_dict(self), CLASS.__name__)",
    ]


def _view(fields: list[_Field]) -> list[str]:
    pairs, omissions = [], []
    for field in fields:
        value = f"self.{field.name}"
        pairs.append(f"  {field.key!r}: {field.source(field.kind.view, value)},")
        if field.omitted:
            omissions.append(f" if {value} == DEFAULT_{field.name}: del d[{field.key!r}]")
    return ["def view(self, zone):", " d = {", *pairs, " }", *omissions, " return d"]


def _read(fields: list[_Field]) -> list[str]:
    lines = [
        "def read(d, own):",
        " if not KEYS.issuperset(d): d = CLASS._codec.keys.matched(d)",
        " o = NEW(CLASS)",
    ]
    for field in fields:
        missing = field.source(field.kind.missing, "")
        value = field.source(field.kind.read, f"d.get({field.key!r}, {missing})")
        lines.append(f" o.{field.name} = {value}")
    return [*lines, " return o"]
