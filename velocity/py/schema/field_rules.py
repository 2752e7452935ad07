"""FieldRule: the values that a model's field accepts, and its default."""

import dataclasses
from collections.abc import Iterator
from dataclasses import MISSING
from datetime import datetime
from functools import cache, cached_property, lru_cache, partial
from types import NoneType
from typing import Any, NamedTuple

from velocity.py.schema import hints
from velocity.py.schema.model_fields import declared_fields
from velocity.py.schema.models import Reader, library_of, value_reader
from velocity.py.schema.places import Place
from velocity.py.schema.stored import NATIVE, codec_of, is_pydantic
from velocity.py.values.equality import copied, values_equal

COMPUTED = object()  # the default of a field whose factory may return any value


class Certain(NamedTuple):
    """The classes of the values, and of the items of lists, that a field accepts as they are."""

    values: frozenset[type]
    items: frozenset[type]


class FieldRule:
    """The rule for a field, for the items of a container, or for an entire document.

    Args:
        hint: The declared type.
        read: Validates a stored value. None if that takes the entire document.
        default: The value that reads give to a missing field, COMPUTED, or MISSING if required.
        is_plain: Whether it has no constraints or validators in addition to its type.
        library: That of the enclosing model, as in `library_of`.
    """

    def __init__(
        self, hint: Any, read: Reader | None, default: Any, is_plain: bool, library: str | None
    ) -> None:
        options = hints.members(hint)
        others = [each for each in options if each is not NoneType]
        self.is_union = len(others) != 1
        self._member = Any if self.is_union else others[0]
        self.kind: Any = hints.class_of(self._member) or self._member
        is_plain &= library == "standard" or not hints.is_annotated(hint)
        self.read, self.default, self.is_plain = read, default, is_plain and read is not None
        self._library = library
        is_scalar = self.is_plain and self.kind in (str, int, float, bool, bytes, datetime)
        self._certain = frozenset(options if is_scalar else ())

    def is_certain(self, value: Any) -> bool:
        """Whether the field accepts every value of this one's class as it is."""
        return type(value) in self._certain

    def accepts(self, value: Any) -> bool:
        """Whether the field certainly accepts a stored value."""
        if self.is_certain(value):
            return True
        if self.read is None:
            return False
        try:
            self.read(value)
        except Exception:  # a validator may raise anything
            return False
        return True

    def keeps(self, value: Any, root: Place, path: str) -> bool:
        """Whether validation certainly leaves a stored value at a path as it is."""
        if self.is_certain(value):
            return True
        if self.read is None:
            return False
        try:
            read = self.read(copied(value))  # a validator may modify it
            return root.form.is_same(read, value) or values_equal(root.at(path).encode(read), value)
        except Exception:  # a validator may raise anything
            return False

    @cached_property
    def fields(self) -> dict[str, FieldRule]:
        """The rules of a model's fields by their stored names. Empty if these are not known."""
        library = library_of(self.kind)
        if library is None or (library == "pydantic" and self._member is not self.kind):
            return {}
        is_separable = self.is_plain and self._library in (library, "standard")
        is_separable &= not _runs_own_code(self.kind)
        return dict((_pydantic if library == "pydantic" else _others)(self._member, is_separable))

    def certain_fields(self) -> dict[str, Certain] | None:
        """Return the values that each field keeps as they are, or None if one has no such test."""
        found = {}
        for name, rule in self.fields.items():
            items = rule.item._certain if rule.item and rule.kind is list else frozenset()
            if not rule._certain and not items:
                return None
            found[name] = Certain(rule._certain, items)
        return found or None

    @cached_property
    def item(self) -> FieldRule | None:
        """The rule for the elements of a list or a set, or for the values of a dict."""
        if self.kind not in (list, set, frozenset, dict):
            return None
        *keys, hint = hints.entry_hints(self._member) or hints.item_hints(self._member) or [Any]
        outer, is_dict = self.read, self.kind is dict

        def read(value: Any) -> Any:
            assert outer is not None
            made = outer({"0": value} if is_dict else [value])
            [item] = made.values() if is_dict else made
            return item

        is_separable = self.is_plain and keys in ([], [str], [Any])
        default = None if is_dict else MISSING
        return FieldRule(hint, read if is_separable else None, default, True, self._library)

    @cached_property
    def is_recomputed(self) -> bool:
        """Whether updates store the model's computed fields.

        They must not overwrite a value that may come from an attribute that is not stored, such as
        the hash of an excluded password.
        """
        place = Place([self._member], NATIVE)
        return place.has_computed and not place.has_unstored

    def walk(self, path: str) -> Iterator[tuple[FieldRule, str, FieldRule | None]]:
        """Yield (parent, name, rule) for each part of a path, up to the first without a rule."""
        parent = self
        for name in path.split("."):
            is_position = name.isdigit() or name.startswith("$")
            outer = []  # a list may contain itself
            while parent.item and parent.kind is not dict and not is_position:
                if parent._member in outer:
                    break
                outer.append(parent._member)
                parent = parent.item
            rule = parent.item or parent.fields.get(name)
            yield parent, name, rule
            if rule is None:
                return
            parent = rule


# The rule of pydantic's computed fields, which are stored but never read.
OUTPUT_ONLY = FieldRule(Any, None, None, False, "pydantic")


def rule_of(model: Any) -> FieldRule:
    """Return the rule of a model's documents. The model may have type arguments."""
    return (_document_rule if hints.key_of(model) is model else _document_rule.__wrapped__)(model)


@lru_cache(maxsize=512)
def _document_rule(model: Any) -> FieldRule:
    return FieldRule(model, value_reader(model), MISSING, True, "standard")


def _config_of(model: Any) -> Any:
    return model.model_config if hasattr(model, "model_config") else model.__pydantic_config__


def _runs_own_code(model: Any) -> bool:
    """Whether a class has a `__post_init__`, or is a dataclass with another hook that reads run."""
    if hasattr(model, "__post_init__"):
        return True
    if is_pydantic(model) or not dataclasses.is_dataclass(model):
        return False
    kind: Any = model
    code = getattr(kind.__init__, "__code__", None)
    if code is None or code.co_filename != "<string>":  # it is not generated
        return True
    fields = sum(each.init for each in dataclasses.fields(kind))
    has_inputs = code.co_argcount + code.co_kwonlyargcount > 1 + fields  # an InitVar
    is_frozen = kind.__dataclass_params__.frozen
    has_setter = not is_frozen and kind.__setattr__ is not object.__setattr__
    return has_inputs or has_setter


def _has_post_init(model: Any) -> bool:
    """pydantic also uses that hook to initialize private attributes."""
    has_hook = getattr(model, "__pydantic_post_init__", None) is not None
    return has_hook and model.model_post_init.__name__ != "init_private_attributes"


def _default(value: Any, factory: Any) -> Any:
    if factory in (None, MISSING):
        return value
    return factory() if factory in (list, set, dict, int) else COMPUTED


def _pydantic(model: Any, is_separable: bool) -> Iterator[tuple[str, FieldRule]]:
    codec, decorators = codec_of(model), model.__pydantic_decorators__
    if codec.may_be_scalar:
        return
    is_separable &= not (
        decorators.model_validators
        or decorators.root_validators
        or codec.has_dependent_fields
        or codec.has_typed_extras
        or _has_post_init(model)
        or getattr(model, "__pydantic_custom_init__", False)
    )
    validated = {name for each in decorators.field_validators.values() for name in each.info.fields}
    if _config_of(model).keys() & {"str_min_length", "str_max_length", "allow_inf_nan", "strict"}:
        validated.add("*")
    for name in codec.names:  # those that remain are computed
        yield name, OUTPUT_ONLY
    for name, field in codec.fields.items():
        default = None if field.exclude else _default(field.default, field.default_factory)
        rule = FieldRule(
            field.annotation,
            partial(codec.validate_field, name) if is_separable else None,
            MISSING if field.is_required() else default,
            not field.metadata and validated.isdisjoint((name, "*")),
            "pydantic",
        )
        yield codec.stored_name(name, field), rule


def _others(member: Any, is_separable: bool) -> Iterator[tuple[str, FieldRule]]:
    model = hints.class_of(member)
    library = library_of(model)
    for name, hint, value, factory, _ in declared_fields(member):
        default = _default(value, factory)
        read: Reader | None = None
        if library == "msgspec":
            import msgspec

            default = None if default is msgspec.UNSET else default
            if is_separable and name != model.__struct_config__.tag_field:
                read = partial(_by_both, _on_first_use(hint), partial(msgspec.convert, type=hint))
        elif is_separable:
            read = _on_first_use(hint)
        yield name, FieldRule(hint, read, default, True, library)


def _by_both(own: Reader, of_msgspec: Reader, value: Any) -> Any:
    """A Struct is read with either, and msgspec does not check the items of a custom class."""
    own(value)
    return of_msgspec(value)


def _on_first_use(hint: Any) -> Reader:
    """Each field of a recursive model would otherwise build the readers of all its classes."""
    reader = cache(lambda: value_reader(hint))
    return lambda value: reader()(value)
