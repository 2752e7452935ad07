"""An update accepts, stores and rejects the same values as a put."""

import dataclasses
import enum
import gc
from datetime import date, timedelta
from decimal import Decimal
from typing import Any, Optional
from uuid import UUID, uuid4

import pytest

from velocity import QueryError, SchemaError

pydantic = pytest.importorskip("pydantic")
BaseModel, Field = pydantic.BaseModel, pydantic.Field
pytestmark = pytest.mark.needs("atomic")


class Verdict(enum.Enum):
    DENY = 2


class Address(BaseModel):
    city: str = ""
    lines: list[str] = []
    key: UUID = Field(default_factory=uuid4)


class User(BaseModel):
    name: str
    token: UUID = Field(default_factory=uuid4)
    tags: list[str] = Field(default_factory=list[str])
    meta: dict[str, Any] = {}
    address: Address = Field(default_factory=Address)
    billing: Address = Field(default_factory=lambda: Address(key=uuid4()))
    codes: set[UUID] = Field(default_factory=lambda: {uuid4()})
    days: set[date] = Field(["2027-01-04"], validate_default=True)
    names: list[str] = Field(default_factory=lambda fields: [fields["name"]])


CHANGES = [
    ("tags", lambda user: user.tags.append("admin")),
    ("meta", lambda user: user.meta.update(a=1)),
    ("address", lambda user: setattr(user.address, "city", "Paris")),
    ("address", lambda user: user.address.lines.append("1 Main Street")),
    ("days", lambda user: user.days.clear()),
]
UNCERTAIN_CHANGES = [
    ("billing", lambda user: setattr(user.billing, "city", "Paris")),
    ("codes", lambda user: user.codes.add(uuid4())),
    ("names", lambda user: user.names.append("Al")),
]


def test_an_update_writes_the_defaults_that_were_changed_in_place_and_no_others(db):
    users = db.create_collection("c", type=User)
    old = User(name="Ada", tags=["old"], meta={"b": 2}, days={date(2020, 1, 1)})
    for name, change in CHANGES:
        for as_update in (lambda user: user, lambda user: {"$set": user}):
            users.put("a", old)
            change(user := User(name="Bob"))
            users.update("a", as_update(user))
            assert dict(users["a"]) == dict(old) | {"name": "Bob", name: getattr(user, name)}
            assert user.model_fields_set == {"name"}


def test_a_change_in_the_result_of_a_custom_factory_must_be_assigned(db):
    users = db.create_collection("c", type=User)
    for name, change in UNCERTAIN_CHANGES:
        users.put("a", old := User(name="Ada"))
        change(user := User(name="Bob"))
        with pytest.raises(QueryError, match=f"'{name}' of the User was not set"):
            users.update("a", user)
        assert users["a"] == old
        setattr(user, name, getattr(user, name))
        users.update("a", user)
        assert dict(users["a"]) == dict(old) | {"name": "Bob", name: getattr(user, name)}


def test_a_default_that_depends_on_its_context_never_overwrites_a_field(db):
    class Audit(BaseModel):
        owners: list[str] = Field(default_factory=lambda: [current_user])

    class Note(Audit):
        text: str = ""

    class Nested(BaseModel):
        text: str = ""
        audit: Audit = Field(default_factory=Audit)

    notes = db.create_collection("c")
    for model in Note, Nested:
        current_user = "ada"
        notes.put("a", stored := model().model_dump())
        current_user = "bob"
        patch = model(text="new")
        current_user = "system"
        for handle in notes, db.collection("c", type=model):
            with pytest.raises(QueryError, match="'owners' of the .* was not set"):
                handle.update("a", patch)
        assert notes["a"] == stored
        handle.update("a", patch, exclude_unset=False)
        assert notes["a"] == patch.model_dump()


def test_a_plain_handle_also_writes_a_change_in_place(db):
    users = db.create_collection("c")
    users.put("a", {"name": "Ada", "meta": {"b": 2}})
    (user := User(name="Bob")).tags.append("new")
    users.update("a", user)
    assert users["a"].fields == {"name": "Bob", "meta": {"b": 2}, "tags": user.tags}


def test_a_change_in_place_is_checked(db):
    users = db.create_collection("c", type=User)
    users.put("a", user := User(name="Ada"))
    user.meta["a"] = Verdict.DENY
    with pytest.raises(SchemaError, match="the Verdict in 'meta.a' would read back"):
        users.update("a", user)


@pytest.mark.parametrize("extra", ["ignore", "allow", "forbid"])
def test_the_alias_of_a_computed_field_is_accepted_and_not_stored(db, extra):
    class Person(BaseModel, extra=extra):
        name: str

        @pydantic.computed_field(alias="displayName")
        @property
        def display_name(self) -> str:
            return self.name.title()

    people = db.create_collection("c", type=Person)
    people.put("a", Person(name="ada").model_dump(by_alias=True))
    assert people.untyped["a"].to_dict() == {"name": "ada", "display_name": "Ada"}
    people.update("a", Person(name="bob").model_dump(by_alias=True))
    assert people.untyped["a"].to_dict() == {"name": "bob", "display_name": "Bob"}


class Open(BaseModel, extra="allow"):
    meta: dict[str, Any] = {}
    key: UUID | None = None


def test_values_without_a_declared_type_must_read_back_equal(db):
    c = db.create_collection("c", type=Open)
    c.put("a", Open())
    for value in Verdict.DENY, uuid4(), {1}, timedelta(1):
        for update in (
            {"$set": {"meta.a.b": value}},
            {"$push": {"meta.a.b": value}},
            {"$set": {"x.y": [value]}},
            {"x": value},
            Open(x=value),
        ):
            with pytest.raises(SchemaError, match="would read back as"):
                c.update("a", update)
    c.update("a", {"$set": {"meta.a.b": [Decimal(1)], "x": date.min, "key": UUID(int=1)}})
    assert c["a"] == Open(meta={"a": {"b": [Decimal(1)]}}, x=date.min, key=UUID(int=1))


def test_typed_extras_are_converted(db):
    class Keys(BaseModel, extra="allow"):
        __pydantic_extra__: dict[str, UUID]

    c = db.create_collection("c", type=Keys)
    c.put("a", Keys())
    c.update("a", {"x": UUID(int=1)})
    assert c["a"].x == UUID(int=1)


def test_an_excluded_field_may_have_the_value_that_a_validator_derives(db):
    class Named(BaseModel):
        name: str
        key: str = Field("", exclude=True)

        @pydantic.model_validator(mode="after")
        def derive(self):
            self.key = self.name.lower()
            return self

    c = db.create_collection("c", type=Named)
    c.put("a", Named(name="X"))
    c.update("a", named := Named(name="Y"))
    assert c["a"] == named and c.untyped["a"].to_dict() == {"name": "Y"}
    named.key = "other"
    with pytest.raises(SchemaError, match="exclude=True"):
        c.update("a", named)


@dataclasses.dataclass
class Undated:
    date: Optional[date] = None  # noqa: UP045


@dataclasses.dataclass(slots=True)
class Dated:
    date: date = date.min


@dataclasses.dataclass
class Day:
    day: date

    @property
    def date(self):
        return self.day


@pytest.mark.parametrize("model", [Undated, Dated, Day])
def test_an_attribute_does_not_hide_the_type_of_its_name(db, model):
    gc.collect()  # slots=True replaces the class in which the annotations are evaluated
    c = db.create_collection("c", type=model)
    c.put("a", model(date(2027, 1, 4)))
    assert c["a"].date == date(2027, 1, 4)


def test_a_string_is_read_as_the_first_member_that_accepts_it(db):
    @dataclasses.dataclass
    class Cell:
        text: str | Decimal = ""
        number: Decimal | str = ""

    cells = db.create_collection("c", type=Cell)
    for value in "42", Decimal(42):
        cells.put("a", Cell(text=value))
        assert cells["a"].text == value
    with pytest.raises(SchemaError, match=r"would read back as a Decimal\. "):
        cells.put("a", Cell(number="42"))
