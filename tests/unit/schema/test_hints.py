"""A model's type hints are resolved, or rejected when the handle is made."""

import collections
import dataclasses
import re
import sys
import time
import types
from collections.abc import Callable, Iterator
from dataclasses import dataclass, make_dataclass
from datetime import date, timedelta
from decimal import Decimal
from pathlib import Path
from typing import TYPE_CHECKING, Any, ClassVar, Literal, TypedDict
from uuid import UUID

import pytest

import velocity
from support.hint_forms import (
    DAY,
    FORMS,
    PRICE,
    TOKEN,
    Box,
    Color,
    Entry,
    Json,
    Key,
    Money,
    classes_of,
)
from velocity import Schema, SchemaError

if TYPE_CHECKING:
    from fractions import Fraction


@pytest.fixture
def db():
    with velocity.open() as db:
        yield db


@pytest.mark.parametrize(
    ("name", "kind"),
    [(name, "dataclass") for name in FORMS]
    + [(name, "TypedDict") for name in FORMS if name != "final"],  # it has no final keys
)
def test_values_read_back_with_their_classes(db, name, kind):
    hint, valid, invalid = FORMS[name]
    is_dict = kind == "TypedDict"
    model = TypedDict("Model", {"x": hint}) if is_dict else make_dataclass("Model", [("x", hint)])
    typed = db.create_collection("c", type=model)
    for value in valid:
        typed.put("a", model(x=value))
        typed.put("b", model(x=valid[0]))
        typed.update("b", {"$set": {"x": value}})
        for read in typed["a"], typed["b"]:
            assert read == model(x=value)
            assert classes_of(read) == classes_of(model(x=value))
    for value in invalid:
        with pytest.raises(SchemaError):
            typed.put("a", model(x=value))
        with pytest.raises(SchemaError):
            typed.update("a", {"$set": {"x": value}})
        assert typed["a"] == model(x=valid[-1])


type Endless[T] = T | list[Endless[list[T]]]
type Lost = list[Fraction]


@pytest.mark.parametrize(
    ("hint", "unknown"),
    [
        (Path, Path),
        (list[complex | None], complex),
        (Box[Path], Path),
        *[
            (each, each)
            for each in (
                dict[int, str],
                dict[Color, str],
                dict[UUID, str],
                dict[date, str],
                collections.deque[int],
                Iterator[int],
                Callable[[int], int],
                type[int],
                5,
            )
        ],
    ],
    ids=str,
)
def test_an_unknown_hint_is_rejected(db, hint, unknown):
    where = "field 'item' of Box" if hint == Box[Path] else "field 'x' of Model"
    with pytest.raises(SchemaError, match=f"{where} has .* hint {re.escape(repr(unknown))}"):
        db.create_collection("c", type=make_dataclass("Model", [("x", hint)]))
    assert "c" not in db


def test_a_name_that_is_missing_at_run_time_is_rejected(db):
    @dataclass
    class Deferred:
        x: list[Fraction]

    for model in Deferred, make_dataclass("Aliased", [("x", Lost)]):
        with pytest.raises(SchemaError, match="name 'Fraction' is not defined.* field 'x'"):
            db.create_collection("c", type=model)
    with pytest.raises(SchemaError, match="nest without end"):
        db.create_collection("c", type=make_dataclass("Model", [("x", Endless[int])]))


def test_local_classes_refer_to_each_other(db):
    @dataclass
    class Author:
        books: list[Book]
        unused: ClassVar[Fraction]

    class Book(TypedDict):
        key: Key
        editor: Author | None

    authors = db.create_collection("c", type=Author)
    authors["a"] = author = Author([{"key": TOKEN, "editor": Author([])}])
    assert authors["a"] == author


def test_a_custom_class_is_declared_as_any_and_converted_by_the_model():
    @dataclass
    class File:
        path: Any

        def __post_init__(self):
            self.path = Path(self.path)

    with velocity.open(default=str) as db:
        files = db.create_collection("c", type=File)
        files["a"] = File(Path("a/b"))
        assert files["a"] == File(Path("a/b")) and files.untyped["a"]["path"] == "a/b"


def test_pydantic_and_msgspec_decide_on_the_hints_of_their_models(db):
    pydantic, msgspec = pytest.importorskip("pydantic"), pytest.importorskip("msgspec")

    class Model(pydantic.BaseModel):
        box: Box[Path]
        counts: dict[int, Color]
        queue: collections.deque[int]
        data: Json
        own: pydantic.JsonValue

    class Tagged[T](msgspec.Struct, tag=True):
        item: T
        note: str | msgspec.UnsetType = msgspec.UNSET

    outer = make_dataclass("Outer", [("model", Model), ("struct", Tagged[Key])])
    model = Model(box=Box(Path("a")), counts={1: "red"}, queue=[1], data=[{"a": 1}], own=[[1]])
    typed = db.create_collection("c", type=outer)
    typed["a"] = outer(model, Tagged(TOKEN))
    assert typed["a"] == outer(model, Tagged(TOKEN))
    assert typed.count({"model.data.a": 1, "model.own.0.0": 1, "struct.item": TOKEN}) == 1


def test_a_struct_uses_the_default_of_its_type_parameter(db):
    class Slot[T = Key](pytest.importorskip("msgspec").Struct):
        item: T

    slots = db.create_collection("c", type=Slot)
    slots["a"] = Slot(TOKEN)
    assert slots["a"] == Slot(TOKEN)


@pytest.mark.parametrize("kind", ["dataclass", "TypedDict", "Struct"])
def test_the_type_of_a_handle_may_have_arguments(db, kind):
    if kind == "Struct":

        class Slot[T](pytest.importorskip("msgspec").Struct):
            item: T

    model, name = (
        (Entry, "value") if kind == "TypedDict" else (Box if kind == "dataclass" else Slot, "item")
    )
    typed, jobs = db.create_collection("c", type=model[Key]), db.queue("jobs", type=model[Key])
    typed["a"] = value = model(**{name: TOKEN})
    assert typed["a"] == typed.find_one({name: TOKEN}) == jobs.get(jobs.put(value)).body == value
    for write in typed.put, typed.update, lambda id, fields: jobs.put(fields):
        with pytest.raises(SchemaError):
            write("a", {name: 1})


def test_paths_lead_through_aliases_and_type_arguments(db):
    model = make_dataclass("Model", [("box", Box[Money]), ("json", Json)])
    typed = db.create_collection("c", type=model)
    typed["a"] = model(Box(PRICE), {"a": [{"b": 1}]})
    typed.update("a", {"$push": {"box.more": "2.5", "json.a": [2]}})
    typed.update("a", {"$inc": {"json.a.0.b": 1}})
    assert typed["a"] == model(Box(PRICE, [Decimal("2.5")]), {"a": [{"b": 2}, [2]]})
    assert typed.count({"box.item": "1.1", "json.a.b": 2}) == 1
    assert typed.count({"json": TOKEN}) == 0
    with pytest.raises(SchemaError):
        typed.update("a", {"$set": {"box.item": "much"}})


def test_the_strings_of_earlier_releases_are_read(db):
    model = make_dataclass("Model", [("price", Money), ("day", date), ("took", timedelta)])
    db.create_collection("c")["a"] = {"price": "1.10", "day": "2024-02-29", "took": "PT1M"}
    assert db.collection("c", type=model)["a"] == model(PRICE, DAY, timedelta(minutes=1))


def test_a_schema_is_derived_through_aliases_and_type_arguments():
    assert repr(Schema.from_model(Box[Money | None])) == (
        "Schema('Box', item DECIMAL, more ARRAY default [])"
    )
    names = "alias", "generic_alias", "enum_literal", "typed_dict", "iterable", "counter"
    schema = Schema.from_model(make_dataclass("Model", [(n, FORMS[n].hint) for n in names]))
    assert [str(each.type) for each in schema] == "DECIMAL ARRAY STRING OBJECT ARRAY OBJECT".split()


@pytest.mark.parametrize("library", ["dataclass", "pydantic"])
def test_classes_that_all_refer_to_each_other_are_quick(db, library, monkeypatch):
    names = [f"Node{number}" for number in range(12)]
    module = types.ModuleType("nodes")
    monkeypatch.setitem(sys.modules, "nodes", module)
    if library == "pydantic":
        module.Base, module.model = pytest.importorskip("pydantic").BaseModel, lambda kind: kind
    else:
        module.Base, module.model = object, dataclass
    fields = "".join(f"    {name.lower()}: 'list[{name}] | None' = None\n" for name in names)
    classes = "".join(f"@model\nclass {name}(Base):\n    value: Value\n{fields}" for name in names)
    module.Value = Decimal
    exec(classes, vars(module))
    start = time.process_time()
    typed = db.create_collection("c", type=module.Node0)
    typed["a"] = node = module.Node0(value=PRICE, node5=[module.Node5(value=PRICE)])
    assert typed.find_one({"node5.value": PRICE}) == node
    assert time.process_time() - start < 5


@dataclass
class Sum:
    terms: list[Term]
    kind: Literal["sum"] = "sum"


@dataclass
class Product:
    terms: list[Term]
    kind: Literal["product"] = "product"


type Term = Sum | Product | int


def test_a_deep_tagged_union_is_read_once(db):
    term = Product([1])
    for _ in range(14):
        term = dataclasses.replace(term, terms=[Sum([term])])
    typed = db.create_collection("c", type=Product)
    typed["a"] = term
    assert typed["a"] == term
