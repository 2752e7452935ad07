"""Type hints of every supported form, each with valid and invalid values."""

import builtins
import collections
import enum
import typing
from collections.abc import Collection, Iterable, Mapping, MutableSet, Sequence
from dataclasses import dataclass, field
from datetime import date, timedelta
from decimal import Decimal
from typing import (
    Annotated,
    Any,
    Final,
    Literal,
    LiteralString,
    NamedTuple,
    NewType,
    NotRequired,
    ReadOnly,
    Required,
    Self,
    TypedDict,
    TypeVar,
    Union,
)
from uuid import UUID

PRICE, DAY, TOKEN = Decimal("1.10"), date(2024, 2, 29), UUID(int=7)


class Form(NamedTuple):
    hint: Any
    valid: list
    invalid: list


class Color(enum.Enum):
    RED = "red"
    BLUE = "blue"


class Size(enum.StrEnum):
    SMALL = "s"


class Name(str):
    pass


class Count(int):
    pass


class Tokens(list[UUID]):
    pass


type Money = Decimal
type Key = UUID
type Pair[T] = tuple[T, T]
type Table[V, K = str] = dict[K, list[V]]
type Status = Literal["open", "paid"]
type Json = str | int | float | bool | None | list[Json] | dict[str, Json]
type Tree[T] = T | list[Tree[T]]
type Even = UUID | list[Odd]
type Odd = date | list[Even]
Quoted = Union[UUID, list["Quoted"]]  # noqa: UP007
Sku = NewType("Sku", UUID)


@dataclass
class Box[T]:
    item: T
    more: list[T] = field(default_factory=list)


@dataclass
class Crate[U](Box[list[U]]):
    label: U | None = None


@dataclass
class KeyCrate(Crate[Key]):
    pass


@dataclass
class Chain:
    key: Key
    rest: list[Self] = field(default_factory=list)


@dataclass
class Strings:
    date: "date | None" = None  # noqa: UP037
    boxes: "list[Box['Key']]" = field(default_factory=list)  # noqa: UP037


@dataclass
class Nest:
    keys: Quoted


class Span[T](NamedTuple):
    low: T
    high: T | None = None


class Link(NamedTuple):
    key: Key
    next: Link | None = None


class Entry[T](TypedDict):
    value: ReadOnly[T]
    old: NotRequired[ReadOnly[T]]


class KeyEntry[T](Entry[Key], total=False):
    note: "Annotated[Required[T], 'note']"  # noqa: UP037


FORMS = {
    "alias": Form(Money, [PRICE], ["much"]),
    "generic_alias": Form(Pair[Key], [(TOKEN, TOKEN)], [(TOKEN,), (1, 2)]),
    "alias_default": Form(Table[Key], [{}, {"a": [TOKEN]}], [{"a": [1]}]),
    "literal_alias": Form(Literal[Status, "lost"], ["paid", "lost"], ["new"]),
    "json": Form(Json, [None, 1, "a", {"a": [1.5, {"b": [None, [True]]}]}], [[b"x"], {"a": DAY}]),
    "generic_recursion": Form(Tree[Key], [TOKEN, [TOKEN, [[TOKEN]]]], [[[1]]]),
    "mutual_recursion": Form(Even, [TOKEN, [DAY, [TOKEN]]], [[TOKEN], DAY]),
    "quoted_recursion": Form(Nest, [Nest([[[TOKEN]]])], [Nest([[[1]]])]),
    "new_type": Form(Sku, [TOKEN], [1]),
    "annotated": Form(list[Annotated[Key, []]], [[TOKEN]], [[1]]),
    "final": Form(Final[Key], [TOKEN], [1]),
    "literal_string": Form(LiteralString, ["a"], [1]),
    "generic": Form(Box[Key], [Box(TOKEN, [TOKEN])], [Box(1)]),
    "generic_duration": Form(Box[timedelta], [Box(timedelta(seconds=1.5))], [Box("long")]),
    "bare_generic": Form(Box, [Box(1), Box({"a": "b"})], [1]),
    "inherited": Form(KeyCrate, [KeyCrate([TOKEN], [[TOKEN]], TOKEN)], [KeyCrate(TOKEN)]),
    "self_type": Form(Chain, [Chain(TOKEN, [Chain(TOKEN)])], [Chain(TOKEN, [Chain(1)])]),
    "strings": Form(Strings, [Strings(DAY, [Box(TOKEN)])], [Strings(1)]),
    "named_tuple": Form(Span[Key], [Span(TOKEN), Span(TOKEN, TOKEN)], [Span(1)]),
    "linked_tuple": Form(Link, [Link(TOKEN, Link(TOKEN))], [Link(TOKEN, Link(1))]),
    "typed_dict": Form(
        KeyEntry[Color],
        [{"value": TOKEN, "note": Color.RED}, {"value": TOKEN, "old": TOKEN, "note": Color.RED}],
        [{"value": TOKEN}, {"value": 1, "note": Color.RED}],
    ),
    "variable_default": Form(TypeVar("T", default=UUID), [TOKEN], [1]),
    "variable_bound": Form(TypeVar("T", bound=Color), [Color.RED], [1]),
    "variable_constraints": Form(TypeVar("T", int, UUID), [1, TOKEN], [1.5]),
    "anything": Form(object, [1, {"a": [None]}], []),
    "enum_literal": Form(Literal[Color.RED], [Color.RED], [Color.BLUE]),
    "numbers": Form(Decimal | float | int, [PRICE, 0.1, 3], [DAY]),
    "duration_or_text": Form(timedelta | str, [timedelta(days=1), "5"], [DAY]),
    "str_subclass": Form(Name, [Name("a")], [1]),
    "int_subclass": Form(Count, [Count(1)], ["a"]),
    "list_subclass": Form(Tokens, [Tokens([TOKEN])], [Tokens([1])]),
    "enum_keys": Form(dict[Size, Key], [{Size.SMALL: TOKEN}], [{"xl": TOKEN}]),
    "counter": Form(collections.Counter[str], [collections.Counter("aab")], [{"a": "b"}]),
    "ordered": Form(typing.OrderedDict[str, Key], [collections.OrderedDict(b=TOKEN, a=TOKEN)], [1]),
    "defaults": Form(
        collections.defaultdict[str, Key], [collections.defaultdict(None, a=TOKEN)], [{"a": 1}]
    ),
    "mapping": Form(Mapping[str, Key], [{"a": TOKEN}], [{"a": 1}]),
    "sequence": Form(Sequence[Key], [[TOKEN]], [[1]]),
    "iterable": Form(Iterable[Collection[Key]], [[[TOKEN]]], [[[1]]]),
    "abstract_set": Form(MutableSet[Key], [{TOKEN}], [{1}]),
}
if frozen := getattr(builtins, "frozendict", None):  # Python 3.15
    Closed = TypedDict("Closed", {"key": Key}, closed=True)  # noqa: UP013
    Extra = TypedDict("Extra", {"name": str}, extra_items=ReadOnly[Key])  # noqa: UP013

    class MoreExtra(Extra):
        other: NotRequired[Key]

    FORMS |= {
        "frozendict": Form(frozen[str, Key], [frozen(a=TOKEN)], [frozen(a=1)]),
        "closed": Form(Closed, [{"key": TOKEN}], [{"key": TOKEN, "a": 1}]),
        "extra_items": Form(MoreExtra, [{"name": "1", "a": TOKEN}], [{"name": "1", "a": 1}]),
    }


# Each makes a hint from another, and a value from one of that other hint.
_WRAPPERS = [
    (lambda hint: list[hint], lambda value: [value]),
    (lambda hint: dict[str, hint], lambda value: {"k": value}),
    (lambda hint: Pair[hint], lambda value: (value, value)),
    (lambda hint: Table[hint], lambda value: {"k": [value]}),
    (lambda hint: Box[hint], lambda value: Box(value, [value])),
    (lambda hint: Crate[hint], lambda value: Crate([value])),
    (lambda hint: Span[hint], Span),
    (lambda hint: Entry[hint], lambda value: {"value": value}),
    (lambda hint: typing.TypeAliasType("Alias", hint), lambda value: value),
    (lambda hint: Annotated[hint, "note"], lambda value: value),
]


def random_form(rng, without=()):
    """Return one of FORMS within up to three containers, generic classes and aliases."""
    form = FORMS[rng.choice(sorted(FORMS.keys() - {"final", *without}))]  # Final cannot be nested
    for around, wrap in rng.choices(_WRAPPERS, k=rng.randrange(4)):
        form = Form(around(form.hint), [*map(wrap, form.valid)], [*map(wrap, form.invalid)])
    return form


def classes_of(value):
    """Return a value's class with those of its parts, which `==` ignores."""
    if isinstance(value, Mapping):
        return type(value), {key: (type(key), classes_of(each)) for key, each in value.items()}
    if isinstance(value, (list, tuple)):
        return type(value), [*map(classes_of, value)]
    is_dataclass = hasattr(value, "__dataclass_fields__")
    return type(value), classes_of(vars(value)) if is_dataclass else None
