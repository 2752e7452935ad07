"""Typed handles treat the names and values of fields as the model does."""

from dataclasses import dataclass
from datetime import UTC, date, datetime
from decimal import Decimal
from typing import Annotated
from uuid import UUID

import pytest

import velocity
from velocity import QueryError, SchemaError

msgspec = pytest.importorskip("msgspec")
pydantic = pytest.importorskip("pydantic")
typing_extensions = pytest.importorskip("typing_extensions")
BaseModel, Field = pydantic.BaseModel, pydantic.Field

AT = datetime(2022, 1, 1, tzinfo=UTC)
TEXT = "2022-01-01T00:00:00Z"


@pytest.fixture
def make():
    with velocity.open() as db:
        yield lambda model, **names: db.create_collection("c", type=model, **names)


def camel_models(by_alias):
    from pydantic.alias_generators import to_camel

    config = {"alias_generator": to_camel, "populate_by_name": True, "serialize_by_alias": by_alias}
    line = pydantic.create_model("Line", __config__=config, item_count=(int, 0))
    fields = {"ship_note": (str, ""), "all_lines": (list[line], [])}
    return pydantic.create_model("Order", __config__=config, **fields), line


class LineStruct(msgspec.Struct, rename="camel"):
    item_count: int = 0


class OrderStruct(msgspec.Struct, rename="camel"):
    ship_note: str = ""
    all_lines: list[LineStruct] = []


SNAKE, CAMEL = ("ship_note", "all_lines", "item_count"), ("shipNote", "allLines", "itemCount")


@pytest.mark.parametrize("kind", ["by_name", "by_alias", "struct"])
def test_other_names_stand_for_the_stored_ones(make, kind):
    order, line = (
        (OrderStruct, LineStruct) if kind == "struct" else camel_models(kind == "by_alias")
    )
    own, (note, lines, count) = (SNAKE, CAMEL) if kind == "by_name" else (CAMEL, SNAKE)
    orders = make(order)
    orders.put_many({"a": order(), "b": order(ship_note="z")})
    orders.update("a", {note: "one", lines: [{count: 1}]})
    orders.update("a", {"$push": {lines: {"$each": [{count: 0}], "$sort": {count: 1}}}})
    orders.update("a", {"$inc": {f"{lines}.$[x].{count}": 4}}, array_filters=[{f"x.{count}": 1}])
    orders.update("a", [{"$set": {note: {"$concat": [f"${note}", "!"]}}}])
    assert orders.untyped["a"].fields == {own[0]: "one!", own[1]: [{own[2]: 0}, {own[2]: 5}]}
    assert orders.find({note: "one!", lines: {"$elemMatch": {count: 5}}}).ids == ["a"]
    assert orders.find(sort=f"-{note}").ids == ["b", "a"]
    for fields in ([note], {note: 1}, [f"-{lines}"]):
        assert orders.find_one({f"{lines}.{count}": 5}, fields=fields) == order(ship_note="one!")
    stages = [{"$project": {note: 1, "_id": 0}}, {"$sort": {note: -1}}]
    assert orders.aggregate(stages) == [{own[0]: "z"}, {own[0]: "one!"}]
    assert orders.create_index(note) == f"{own[0]}_1"
    with pytest.raises(QueryError, match="more than once"):
        orders.update("a", {note: "x", own[0]: "y"})

    orders.untyped["a"] = {note: "other", own[0]: "own", own[1]: [{count: 1, own[2]: 2}]}
    assert orders["a"] == order(ship_note="own", all_lines=[line(item_count=2)])


def test_id_alias_in_a_projection_is_the_id(make):
    things = make(pydantic.create_model("M", id=(str, Field("", alias="_id")), n=(int, 1)))
    things["a"] = things.type()
    assert things.aggregate([{"$project": {"_id": 0, "n": 1}}]) == [{"n": 1}]


class Visit(BaseModel):
    at: pydantic.AwareDatetime = AT


class Page(BaseModel):
    at: pydantic.AwareDatetime | None = None
    plain: datetime | None = None
    local: pydantic.NaiveDatetime | None = None
    day: date | None = None
    url: pydantic.HttpUrl | None = None
    n: int = 0
    email: Annotated[str, pydantic.AfterValidator(str.lower)] = ""
    visits: list[Visit] = []
    by: dict[str, pydantic.AwareDatetime] = {}


def test_values_are_converted_as_their_fields_validate_them(make):
    pages = make(Page)
    given = {"at": TEXT, "url": "https://a.com", "n": "5", "email": "A@B", "by": {"x": TEXT}}
    given["visits"] = [{"at": TEXT}]
    pages.put_many({"built": Page(**given), "merged": Page(), "set": Page(), "piped": Page()})
    pages.update("merged", given)
    pages.update("set", {"$set": given})
    pages.update("piped", [{"$set": given}])
    assert all(each.fields == pages.untyped["built"].fields for each in pages.untyped.scan())
    for filter in (
        {"url": "https://a.com", "n": {"$in": ["5"]}, "visits.at": TEXT},
        {"at": {"$gte": TEXT}, "by.x": {"$lte": TEXT}},
        {"$expr": {"$eq": ["$url", "https://a.com"]}},
    ):
        assert pages.count(filter) == 4, filter


def test_values_are_converted_outside_pydantic(make):
    things = make(msgspec.defstruct("S", [("at", datetime), ("key", UUID)]))
    things.update("a", {"at": TEXT, "key": "A" * 32}, upsert=True)
    assert things.count({"at": {"$gte": AT}, "key": UUID("a" * 32)}) == 1


def test_bound_of_another_kind_is_rejected(make):
    pages = make(Page)
    pages["a"] = Page(local=datetime(2022, 1, 1, 12))
    assert pages.count({"local": {"$gt": date(2022, 1, 1), "$lt": "2022-01-02"}}) == 1
    for name, bound in (("at", AT.date()), ("at", "2022-01")):
        with pytest.raises(QueryError, match="requires a datetime with a time zone"):
            pages.count({name: {"$gt": bound}})
    for name in ("local", "day"):
        with pytest.raises(QueryError, match="requires a (NaiveDatetime|date), got"):
            pages.count({name: {"$gt": datetime(2022, 1, 1, 5, tzinfo=UTC)}})


def test_validator_that_changes_its_own_result_rejects_an_update(make):
    hashed = Annotated[str, pydantic.AfterValidator(lambda text: f"h({text})")]
    logins = make(pydantic.create_model("Login", password=(hashed, ...)))
    with pytest.raises(SchemaError, match="'password' would read back as another value"):
        logins.update("a", {"password": "x"}, upsert=True)
    assert not logins


class Login(BaseModel):
    password: str = Field("", exclude=True)


class Account(BaseModel):
    logins: list[Login] = []


def test_an_excluded_value_is_rejected_unless_it_is_the_default(make):
    accounts, secret = make(Account), Account(logins=[Login(password="hunter2")])
    accounts["a"] = Account(logins=[Login()])
    accounts.update("a", {"logins": [{"password": ""}]})
    for write in (
        lambda: accounts.put("a", secret),
        lambda: accounts.put("a", {"logins": [{"password": "hunter2"}]}),
        lambda: accounts.add_many([secret]),
        lambda: accounts.update("a", secret),
        lambda: accounts.update("a", {"$set": {"logins.0.password": "hunter2"}}),
        lambda: accounts.update("a", {"$set": {"logins.$[].password": "hunter2"}}),
        lambda: accounts.update("a", {"$push": {"logins": secret.logins[0]}}),
    ):
        with pytest.raises(SchemaError, match="'logins.(.*)password' cannot be stored") as caught:
            write()
        assert "hunter2" not in str(caught.value)
    assert accounts.untyped["a"].version == 2


def test_an_excluded_value_of_another_writer_stays(make):
    logins = make(Login)
    logins.untyped["a"] = {"password": "x"}
    logins["a"] = logins["a"]
    logins.update("a", {"password": "x"})
    for update in {"password": "y"}, Login(password="y"):
        with pytest.raises(SchemaError, match="'password' cannot be stored"):
            logins.update("a", update)
    assert logins.untyped["a"] == {"password": "x"}


class Patch(BaseModel):
    url: str | None = None
    day: date | None = None
    n: int | None = None
    email: str = "patched"


def test_instances_of_other_models(make):
    pages = make(Page)
    pages["a"] = Page(n=5, day=AT.date())
    pages.update("a", Patch(url="https://a.com", day=None), exclude_unset=False)
    assert pages["a"] == Page(n=5, url="https://a.com", email="patched")
    pages.put("b", Visit())
    with pytest.raises(SchemaError, match="does not declare the field 'logins'"):
        pages.put("b", Account())


@dataclass
class Counter:
    name: str = ""
    n: int = 0
    version: int = 0


def test_swap_requires_the_expected_fields_and_the_version(make):
    counters = make(Counter, version_field="version")
    counters["a"] = Counter("a")
    stale = counters["a"]
    counters.update("a", {"n": 9})
    assert not counters.compare_and_swap("a", {"name": "a"}, stale)
    assert not counters.compare_and_swap("a", {"name": "b"}, counters["a"])
    assert counters.compare_and_swap("a", {"name": "a"}, counters["a"]).current_value.n == 9
    for part in (
        counters.find_one(fields=["name", "version"]),
        next(counters.cursor(fields=["-n"])),
        counters.find_one_and_update({}, {"name": "b"}, fields=["name"]),
    ):
        with pytest.raises(SchemaError, match="was read with fields="):
            counters.compare_and_swap("a", value=part)


class Priced(typing_extensions.TypedDict):
    price: typing_extensions.ReadOnly[Decimal]
    note: typing_extensions.NotRequired[str]


def test_typed_dict_of_typing_extensions(make):
    things = make(Priced)
    things["a"] = {"price": Decimal(1)}
    assert things["a"] == {"price": Decimal(1)}
    assert things.count({"price": "1.0"}) == 1
    fields = velocity.Schema.from_model(Priced).fields
    assert [each.required for each in fields.values()] == [True, False]
