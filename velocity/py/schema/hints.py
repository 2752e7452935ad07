"""Resolves type hints. No other module looks inside one.

`members` reduces any hint to the alternatives that it stands for. The other functions take such a
member, and return hints that may need `members` again, so recursive types are expanded on demand.
A hint that cannot be resolved stays a member without a class, which `unknown_hint` reports.
"""

import builtins
import collections.abc
import inspect
import sys
import types
from annotationlib import Format, ForwardRef, call_annotate_function, get_annotations
from collections.abc import Hashable, Iterable, Iterator, Mapping
from contextlib import suppress
from datetime import date, datetime
from types import NoneType
from typing import (
    Annotated,
    Any,
    Final,
    Generic,
    Literal,
    LiteralString,
    Never,
    NoReturn,
    Protocol,
    Self,
    TypeVar,
    Union,
    get_args,
    get_origin,
)

from velocity._core.errors import SchemaError

_NESTING_MAX = 16  # of type arguments, which a recursive generic type may nest without end
_QUALIFIERS = ("Final", "NotRequired", "ReadOnly", "Required")  # also of typing_extensions
_SYNONYMS: tuple[tuple[Any, tuple[Any, ...]], ...] = (
    (None, (NoneType,)),
    (object, (Any,)),
    (Final, (Any,)),
    (LiteralString, (str,)),
    (Never, ()),
    (NoReturn, ()),
)
_CONSTRAINED = {  # pydantic's names
    **dict.fromkeys(("PastDate", "FutureDate"), date),
    **dict.fromkeys(("AwareDatetime", "NaiveDatetime", "PastDatetime", "FutureDatetime"), datetime),
}
_ITERABLES = (collections.abc.Iterable, collections.abc.Collection, collections.abc.Reversible)
_UNRESOLVED = (NameError, AttributeError, SyntaxError, TypeError)  # from evaluating an annotation


def members(*hints: Any) -> list[Any]:
    """Return the distinct alternatives of hints, in their order. None is NoneType.

    They are free of unions, aliases, qualifiers, Annotated, NewType, type variables and strings.
    """
    return [hint for hint, is_member in _expanded(hints, set()) if is_member]


def is_annotated(hint: Any) -> bool:
    """Whether an alternative has metadata, such as a constraint of pydantic or msgspec."""
    return any(get_origin(each) is Annotated for each, _ in _expanded([hint], set()))


def accepts_none(hint: Any) -> bool:
    """Whether None is a value of any hint."""
    return any(
        each is NoneType or each is Any or None in literal_values(each) for each in members(hint)
    )


def optional(hint: Any) -> Any:
    """Return a hint that also accepts None."""
    return Union[hint, None]  # noqa: UP007


def key_of(hint: Any) -> Hashable:
    """Return what identifies a hint in a set. The metadata of Annotated may have no hash."""
    try:
        hash(hint)
    except TypeError:
        return repr(hint)
    return hint  # type: ignore[no-any-return]


def class_of(member: Any) -> Any:
    """Return the class of a member's values, or None for Any, a Literal or an unknown hint."""
    kind = get_origin(member) or member
    is_class = isinstance(kind, type) and kind is not Any
    return kind if is_class and getattr(member, "__unpacked__", False) is not True else None


def unconstrained(kind: type) -> type:
    """Return the class of the values of a type such as `pydantic.PastDate`."""
    return _CONSTRAINED.get(kind.__name__, kind) if kind.__module__ == "pydantic.types" else kind


def literal_values(member: Any) -> tuple[Any, ...]:
    """Return the values of a Literal. Other members have none."""
    values: list[Any] = []
    for each in get_args(member) if get_origin(member) is Literal else ():
        values += [v for m in members(each) for v in get_args(m)] if _is_alias(each) else [each]
    return tuple(values)


def is_list(member: Any) -> bool:
    """Whether the values are sequences or sets, which are stored as lists."""
    kind = class_of(member)
    if kind is None or issubclass(kind, (str, bytes, bytearray)):
        return False
    return kind in _ITERABLES or issubclass(kind, (collections.abc.Sequence, collections.abc.Set))


def is_named_tuple(member: Any) -> bool:
    kind = class_of(member)
    return kind is not None and issubclass(kind, tuple) and hasattr(kind, "_fields")


def is_fixed_tuple(member: Any) -> bool:
    """Whether `item_hints` has one hint for each position."""
    if not issubclass(class_of(member) or object, tuple):
        return False
    arguments = _container_arguments(member)
    return is_named_tuple(member) or (arguments is not None and ... not in arguments)


def item_hints(member: Any) -> list[Any]:
    """Return the hints of a list's items. There are none if it declares none."""
    if is_named_tuple(member):
        hints = field_hints(member)
        return [hints.get(name, Any) for name in class_of(member)._fields]
    return [each for each in _container_arguments(member) or () if each is not ...]


def entry_hints(member: Any) -> tuple[Any, Any] | None:
    """Return the hints of a mapping's keys and values, or None for any other member."""
    kind = class_of(member)
    if kind is None or not issubclass(kind, Mapping) or is_typed_dict(kind):
        return None
    implied = (Any, int if issubclass(kind, collections.Counter) else Any)
    given = _container_arguments(member) or ()
    found = (*given, *implied[len(given) :])
    return found[0], found[1]


def is_typed_dict(member: Any) -> bool:
    """Like typing.is_typeddict, which does not recognize those of typing_extensions."""
    kind = class_of(member)
    return kind is not None and issubclass(kind, dict) and hasattr(kind, "__total__")


def field_hints(member: Any) -> dict[str, Any]:
    """Return the annotations of a class and its bases, with their type arguments substituted."""
    return {name: scope.bind(hint) for name, (hint, scope) in _annotations(member).items()}


def field_hint(member: Any, name: str) -> Any:
    """Return one of `field_hints`."""
    hint, scope = _annotations(member)[name]
    return scope.bind(hint)


def field_names(member: Any) -> list[str]:
    """Return the keys of a TypedDict."""
    return list(get_annotations(class_of(member), format=Format.FORWARDREF))


def implies_arguments(kind: type) -> bool:
    """Whether a type parameter of a class has a default or constraints."""
    variables = [each for each in getattr(kind, "__parameters__", ()) if type(each) is TypeVar]
    return any(each.has_default() or each.__constraints__ for each in variables)


def required_keys(member: Any) -> set[str]:
    """Return the required keys of a TypedDict. `__required_keys__` ignores string annotations."""
    required = set(class_of(member).__required_keys__)
    for name, hint in field_hints(member).items():
        qualifiers = {_qualifier(each) for each, _ in _expanded([hint], set())}
        if "Required" in qualifiers:
            required.add(name)
        elif "NotRequired" in qualifiers:
            required.discard(name)
    return required


def extra_items(member: Any) -> Any:
    """Return the hint of a TypedDict's other keys: Never if it is closed, None if it is open."""
    for scope in reversed(_lineage(member)) if is_typed_dict(member) else ():
        if getattr(scope.owner, "__closed__", None):
            return Never
        hint = getattr(scope.owner, "__extra_items__", "NoExtraItems")
        if not str(hint).endswith("NoExtraItems"):  # typing_extensions may have its own
            return NoneType if hint is None else scope.bind(hint)
    return None


def return_hint(function: Any, default: Any = Any) -> Any:
    """Return the annotation of a function's result, or `default` if it has none."""
    annotations = get_annotations(function, format=Format.FORWARDREF)
    if "return" not in annotations:
        return default
    owner = getattr(function, "__qualname__", "").rpartition("<locals>.")[2].rpartition(".")[0]
    itself = _Scope(function).bind(owner or Self)
    return _Scope(function, itself=itself).bind(annotations["return"])


def is_unresolved(member: Any) -> bool:
    """Whether a member is a string or an alias that cannot be evaluated."""
    return isinstance(member, (ForwardRef, TypeVar)) or _is_alias(get_origin(member) or member)


def unknown_hint(model: Any, field: str, member: Any) -> SchemaError:
    """Return the error for a member of a field's hint that is unresolved or unsupported."""
    name = model.__name__
    shown = repr(member.__forward_arg__ if isinstance(member, ForwardRef) else member)
    try:
        _parts(member)
    except _UNRESOLVED as error:
        return SchemaError(
            f"cannot resolve the type annotations of {name}: {error}, in the hint {shown} of "
            f"field {field!r}"
        )
    kind = "a dict with string keys" if entry_hints(member) else "a type that can be stored"
    return SchemaError(
        f"field {field!r} of {name} has the unsupported type hint {shown}",
        remedy=f"Declare {kind}, or Any, or use a pydantic model",
    )


def _expanded(hints: Iterable[Any], seen: set[Hashable]) -> Iterator[tuple[Any, bool]]:
    """Yield hints and all that they stand for, each once, and whether it is a member."""
    for hint in hints:
        if (key := key_of(hint)) not in seen:
            seen.add(key)
            parts = None
            with suppress(*_UNRESOLVED):
                parts = _parts(hint)
            yield hint, parts is None
            yield from _expanded(parts or (), seen)


def _parts(hint: Any) -> tuple[Any, ...] | None:
    """Return the hints that one directly stands for, or None if it is a member."""
    origin, arguments = get_origin(hint), get_args(hint)
    if origin is Union:
        return arguments
    if origin is Annotated or _qualifier(hint):
        return arguments[:1]
    if _is_alias(alias := origin or hint):
        return (_Scope(alias, arguments).bind(alias.__value__),)
    if isinstance(hint, ForwardRef):
        scope = _Scope(hint.__owner__)  # type: ignore[attr-defined]
        return (scope.bind(scope.evaluate(hint), frozenset([hint.__forward_arg__])),)
    if isinstance(hint, TypeVar):
        return (_implied(hint),)
    if hasattr(hint, "__supertype__"):  # a NewType
        return (_Scope(hint).bind(hint.__supertype__),)
    return next((parts for synonym, parts in _SYNONYMS if hint is synonym), None)


def _qualifier(hint: Any) -> str | None:
    name = getattr(get_origin(hint), "_name", None)
    return name if name in _QUALIFIERS else None


def _is_alias(hint: Any) -> bool:
    return type(hint).__name__ == "TypeAliasType"  # typing_extensions may have its own


def _implied(variable: Any) -> Any:
    """Return the hint that a type variable stands for if it has no argument."""
    if variable.has_default():
        return variable.__default__
    if variable.__constraints__:
        return Union[variable.__constraints__]  # noqa: UP007
    return variable.__bound__ or Any


def _nesting(hint: Any) -> int:
    return 1 + max(map(_nesting, get_args(hint)), default=0)


def _annotations(member: Any) -> dict[str, tuple[Any, _Scope]]:
    """Return each annotation of a class, and the scope of the class that declares it."""
    found: dict[str, tuple[Any, _Scope]] = {}
    repeats_bases = is_typed_dict(member)
    for scope in _lineage(member):
        for name, hint in _own_annotations(scope.owner).items():
            if not (repeats_bases and name in found and found[name][0] == hint):
                found[name] = hint, scope
    return found


def _own_annotations(owner: Any) -> dict[str, Any]:
    """Return the annotations of one class. Its fields and methods hide no type of their name.

    Deferred annotations are evaluated in the finished class, where `date: date = None` means None.
    """
    found = get_annotations(owner, format=Format.FORWARDREF)
    annotate: Any = getattr(owner, "__annotate__", None)
    if not inspect.isfunction(annotate) or "__classdict__" not in annotate.__code__.co_freevars:
        return found
    code = annotate.__code__
    cells = dict(zip(code.co_freevars, annotate.__closure__ or (), strict=True))
    names = vars(owner)
    hiding = {
        name for name, each in names.items() if name in found or hasattr(type(each), "__get__")
    }
    if hiding.isdisjoint((*code.co_names, *code.co_freevars)):
        return found
    cells["__classdict__"] = types.CellType({name: names[name] for name in names.keys() - hiding})
    visible: Any = types.FunctionType(code, annotate.__globals__, closure=(*cells.values(),))
    return call_annotate_function(visible, Format.FORWARDREF, owner=owner)


def _container_arguments(member: Any) -> tuple[Any, ...] | None:
    """Return the arguments of a standard container, or of the one that a class derives from."""
    for scope in reversed(_lineage(member)):
        is_standard = scope.owner.__module__ in ("builtins", "collections", "collections.abc")
        if is_standard and hasattr(scope.hint, "__args__"):
            return get_args(scope.hint)
    return None


def _lineage(member: Any) -> list[_Scope]:
    """Return the scopes of a class and its bases. A base precedes those that override it."""
    found: dict[type, _Scope] = {}

    def visit(hint: Any) -> None:
        kind = class_of(hint)
        scope = _Scope(kind, get_args(hint), hint, member)
        for base in reversed(types.get_original_bases(kind)):
            if class_of(base) not in (None, object, Generic, Protocol, *found):
                visit(scope.bind(base))
        found[kind] = scope

    visit(member)
    return list(found.values())


class _Scope:
    """The names and type variables that the hints of one class, alias or function can use.

    Args:
        owner: The class, alias or function.
        arguments: Those of its type parameters.
        hint: The class with these arguments.
        itself: What `Self` stands for.
    """

    def __init__(
        self, owner: Any, arguments: tuple[Any, ...] = (), hint: Any = None, itself: Any = Self
    ) -> None:
        self.owner, self.hint = owner, hint
        self._variables: dict[Any, Any] = {Self: itself}
        parameters = getattr(owner, "__parameters__", ())
        if not isinstance(parameters, tuple) or not all(type(p) is TypeVar for p in parameters):
            return  # a variadic parameter stays unknown
        for position, parameter in enumerate(parameters):
            given = arguments[position] if position < len(arguments) else parameter
            if _nesting(given) > _NESTING_MAX:
                raise SchemaError(f"the type arguments of {owner.__name__} nest without end")
            self._variables[parameter] = self.bind(given)  # a default may use earlier ones

    def bind(self, hint: Any, pending: frozenset[str] = frozenset()) -> Any:
        """Return a hint without type variables and strings, so that it needs no scope.

        A string that is unresolved, or within its own value as `pending`, keeps the owner.
        """
        if isinstance(hint, (str, ForwardRef)):
            return self._bind_reference(ForwardRef(hint) if type(hint) is str else hint, pending)
        if hint is Self or isinstance(hint, TypeVar):
            if hint in self._variables:
                return self._variables[hint]
            with suppress(*_UNRESOLVED):
                return self.bind(_implied(hint), pending)
        origin, arguments = get_origin(hint), get_args(hint)
        if generic := getattr(hint, "__pydantic_generic_metadata__", None):
            origin, arguments = generic["origin"], generic["args"]
        if origin is Literal or getattr(hint, "__unpacked__", False) is True:
            return hint
        hints = arguments[:1] if origin is Annotated else arguments
        bound = [self.bind(each, pending) for each in hints]
        if all(new is old for new, old in zip(bound, hints, strict=True)):
            return hint
        return origin[(*bound, *arguments[len(bound) :]) if len(arguments) > 1 else bound[0]]

    def _bind_reference(self, reference: Any, pending: frozenset[str]) -> Any:
        text = reference.__forward_arg__
        if text not in pending:
            with suppress(*_UNRESOLVED):
                return self.bind(self.evaluate(reference), pending | {text})
        return ForwardRef(text, module=reference.__forward_module__, owner=self.owner)

    def evaluate(self, reference: ForwardRef) -> Any:
        """Return the value of a string. A local class or alias can name itself."""
        owner = self.owner
        if inspect.isroutine(owner):
            return reference.evaluate(owner=inspect.unwrap(owner))
        module = reference.__forward_module__ or getattr(owner, "__module__", "")
        outer = getattr(sys.modules.get(module), "__dict__", {})
        names = {  # the default of a field must not hide the class of the same name
            name: value
            for name, value in getattr(owner, "__dict__", {}).items()
            if name not in outer and name not in vars(builtins)
        }
        names |= {each.__name__: each for each in getattr(owner, "__type_params__", ())}
        names |= {owner.__name__: owner} if hasattr(owner, "__name__") else {}
        return reference.evaluate(globals=outer, locals=names)
