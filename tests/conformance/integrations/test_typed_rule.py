"""A typed write stores the validated instance, or raises if that would not read back equal."""

import dataclasses
import enum
import itertools
from datetime import date
from decimal import Decimal
from typing import Annotated, Any, Literal, NotRequired, TypedDict
from uuid import UUID, uuid4

import pytest

from support.waiting import run_async
from velocity import QueryError, Schema, SchemaError, UniqueError

pydantic = pytest.importorskip("pydantic")
BaseModel, Field = pydantic.BaseModel, pydantic.Field
pytestmark = pytest.mark.needs("atomic")


class User(BaseModel):
    email: Annotated[str, pydantic.AfterValidator(str.lower)]
    token: UUID = Field(default_factory=uuid4)


class SignUp(User):
    password: str


class Payment(BaseModel):
    cents: int = 0


class Transfer(Payment):
    reference: str = "R-1"


class Cash(Payment):
    pass


class Order(BaseModel):
    payment: Payment = Payment()
    others: list[Payment] = []
    pair: tuple[int, Payment] | None = None
    extra: Any = None
    due: date | str = ""


class Charge(BaseModel):
    amount: Annotated[Decimal, pydantic.BeforeValidator(lambda cents: Decimal(cents) / 100)]
    note: str = "none"


@dataclasses.dataclass
class Doubling:
    amount: int

    def __post_init__(self):
        self.amount *= 2


@dataclasses.dataclass
class Line:
    count: int
    total: int = 0

    def __post_init__(self):
        self.total = 10 * self.count


@pytest.fixture
def db(scratch):
    return scratch.open()


def test_an_undeclared_field_is_rejected(db):
    users, sign_up = db.create_collection("c", type=User), SignUp(email="A", password="secret")
    users.put("a", User(email="a"))

    def in_transaction(method):
        with db.transaction() as tx:
            getattr(users.in_transaction(tx), method)("a", sign_up)

    for write in (
        lambda: users.add(sign_up),
        lambda: users.add(sign_up.model_dump()),
        lambda: users.put("a", sign_up),
        lambda: users.put_many({"a": sign_up.model_dump()}),
        lambda: users.update("a", sign_up),
        lambda: users.update_where({}, sign_up, exclude_unset=False),
        lambda: users.compare_and_swap("a", {"email": "a"}, sign_up),
        lambda: users.compare_and_swap("a", {"email": "a"}, {"password": "secret"}),
        lambda: users.insert("b", sign_up),
        lambda: users.replace("a", sign_up),
        lambda: users.setdefault("b", sign_up),
        lambda: users.update("a", {"password": "secret"}),
        lambda: users.update("a", [{"$set": {"password": "secret"}}]),
        lambda: users.update("b", sign_up, upsert=True),
        lambda: users.update_where({"email": "b"}, {"password": "secret"}, upsert=True),
        lambda: users.find_one_and_update({}, {"password": "secret"}),
        lambda: in_transaction("put"),
        lambda: in_transaction("update"),
        lambda: db.queue("q", type=User).put(sign_up),
    ):
        with pytest.raises(SchemaError, match="does not declare the field 'password'") as caught:
            write()
        assert "secret" not in str(caught.value)
    assert [(each.version, sorted(each)) for each in users.untyped.values()] == [
        (1, ["email", "token"])
    ]


def test_an_update_cannot_add_a_nested_undeclared_field(db):
    orders = db.create_collection("c", type=Order)
    orders.put("a", Order())
    for update, name in (
        ({"payment": {"note": 1}}, "payment.note"),
        ({"$set": {"payment": {"note": 1}}}, "payment.note"),
        ({"$push": {"others": {"note": 1}}}, "others.note"),
        ({"pair": (1, {"note": 1})}, "pair.note"),
        ([{"$set": {"others": {"$concatArrays": ["$others", [Transfer()]]}}}], "others.reference"),
    ):
        with pytest.raises(SchemaError, match=f"does not declare the field '{name}'"):
            orders.update("a", update)
    assert orders.untyped["a"].version == 1


def test_the_list_of_a_root_model_has_the_rules_of_its_elements(db):
    payments = db.create_collection("c", type=pydantic.RootModel[list[Payment]])
    payments.untyped.put("a", {"root": [{"cents": 1, "iban": "X"}]})
    with pytest.raises(SchemaError, match="does not declare the field 'root.note'"):
        payments.update("a", {"$push": {"root": {"note": 1}}})
    payments.update("a", {"$push": {"root": Payment()}})
    assert payments.untyped["a"]["root"] == [{"cents": 1, "iban": "X"}, {"cents": 0}]


def test_a_repair_cannot_add_an_undeclared_field(db):
    users = db.create_collection("c", type=User)
    users.untyped.put("a", {})
    with pytest.raises(SchemaError, match="does not declare the field 'password'"):
        users.update("a", {"password": "secret"})


def test_a_dict_cannot_have_the_fields_of_another_member_of_its_union(db):
    class Cat(BaseModel):
        kind: Literal["cat"]

    class Dog(BaseModel):
        kind: Literal["dog"]
        bark: int = 0

    class Home(BaseModel):
        pet: Cat | Dog | None = None

    homes, cat = db.create_collection("c", type=Home), {"pet": {"kind": "cat", "bark": 1}}
    homes.put("a", Home())
    for write in homes.put, homes.update, lambda _, cat: homes.update("b", cat, upsert=True):
        with pytest.raises(SchemaError, match="Cat does not declare the field 'pet.bark'"):
            write("a", cat)


class Address(TypedDict):
    city: str


class Customer(TypedDict):
    name: str
    addresses: NotRequired[list[Address]]


def test_a_typed_dict_has_only_its_keys(db):
    customers, address = db.create_collection("c", type=Customer), {"city": "Oslo", "pin": 1}
    customers.untyped.put("a", {"name": "Ann", "fax": "555"})
    customers.put("a", customers["a"] | {"addresses": [{"city": "Oslo"}]})
    for write in (
        lambda: customers.put("b", {"name": "Bo", "pin": 1}),
        lambda: customers.put("b", {"name": "Bo", "addresses": [address]}),
        lambda: customers.update("a", {"pin": 1}),
        lambda: customers.update("a", {"addresses": [address]}),
        lambda: customers.update("a", {"$push": {"addresses": address}}),
        lambda: customers.update("a", {"$set": {"addresses": [address]}}),
        lambda: db.queue("q", type=Address).put(address),
    ):
        with pytest.raises(SchemaError, match="does not declare the field '(addresses.)?pin'"):
            write()
    assert dict(customers) == {"a": {"name": "Ann", "fax": "555", "addresses": [{"city": "Oslo"}]}}


def test_the_input_of_an_alias_path_is_not_stored(db):
    class Named(BaseModel):
        first: str = Field(validation_alias=pydantic.AliasPath("names", 0))

    named = db.create_collection("c", type=Named)
    named.put("a", {"names": ["Ann", "Lee"]})
    assert named.untyped["a"] == {"first": "Ann"}


def test_a_model_may_allow_other_fields(db):
    class Open(Payment, extra="allow"):
        pass

    payments = db.create_collection("c", type=Open)
    payments.put("a", {"fax": "555"})
    payments.update("a", {"iban": "X"})
    assert payments["a"] == Open(fax="555", iban="X")


def test_values_that_the_document_has_may_be_written_again(db):
    orders = db.create_collection("c", type=Order)
    first, second = {"cents": 1, "reference": "A"}, {"cents": 2, "reference": "B"}
    orders.untyped.put("a", {"fax": "555", "payment": first, "others": [first, second]})
    orders.update("a", {"fax": "555", "payment": first | {"cents": 3}, "others": [second]})
    with pytest.raises(SchemaError, match="does not declare the field 'fax'"):
        orders.update("a", {"fax": "556"})
    assert orders.untyped["a"] == {
        "fax": "555",
        "payment": first | {"cents": 3},
        "others": [second],
        "due": "",
    }
    orders.put("a", Order(payment=Transfer(**first)))
    assert orders.untyped["a"]["payment"] == first


@pytest.mark.parametrize(
    "upsert",
    [
        lambda accounts, update: accounts.update("a", update, upsert=True),
        lambda accounts, update: accounts.update_where({"_id": "a"}, update, upsert=True),
        lambda accounts, update: accounts.find_one_and_update({"_id": "a"}, update, upsert=True),
    ],
    ids=["update", "update_where", "claim"],
)
def test_the_operators_of_an_insert_start_from_the_defaults(db, upsert):
    class Limits(BaseModel):
        daily: Decimal = Decimal("2.5")

    class Account(BaseModel):
        name: str
        limits: Limits
        credits: int = 10
        roles: list[str] = Field(default_factory=lambda: ["user"])

    accounts = db.create_collection("c", type=Account)
    update = {"$inc": {"credits": -1}, "$mul": {"limits.daily": 2}, "$push": {"roles": "admin"}}
    upsert(accounts, update | {"$set": {"name": "Ann"}})
    expected = Account(name="Ann", limits=Limits(daily=5), credits=9, roles=["user", "admin"])
    assert accounts["a"] == expected
    accounts.clear()
    upsert(accounts, [{"$set": {"name": "A", "limits.daily": 1, "credits": {"$abs": "$credits"}}}])
    assert accounts["a"].credits == 10


def test_fields_of_other_writers_survive_a_dict_that_was_read(db):
    orders = db.create_collection("c", type=Order)
    foreign = {"fax": "555", "payment": {"cents": 1, "iban": "X"}, "others": [{"iban": "Y"}]}
    orders.untyped.put("a", foreign)
    orders.put("a", orders.untyped["a"].to_dict() | {"extra": 1})
    completed = {"others": [{"cents": 0, "iban": "Y"}], "extra": 1, "due": ""}
    assert orders.untyped["a"].to_dict() == foreign | completed


def test_asyncio_reads_those_fields_in_a_thread(scratch):
    async def main():
        async with scratch.open_async() as db:
            payments = await db.create_collection("c", type=Payment)
            await payments.untyped.put("a", {"fax": "555"})
            await payments.put("a", {"fax": "555", "cents": 1})
            await payments.put_many({"a": {"fax": "555", "cents": 2}})
            async with db.transaction() as tx:
                await payments.in_transaction(tx).put("a", {"fax": "555", "cents": 3})
            for write in payments.put, payments.update:
                with pytest.raises(SchemaError, match="does not declare the field 'fax'"):
                    await write("a", {"fax": "556"})
            with pytest.raises(SchemaError, match="does not declare the field 'fax'"):
                await payments.find_one_and_update({}, {"fax": "556"})
            return (await payments.untyped.get("a")).to_dict()

    assert run_async(main()) == {"fax": "555", "cents": 3}


def test_the_defaults_of_a_schema_take_precedence(db):
    schema = (
        Schema("c", strict=True).add_field("cents", "int", default=5).add_field("fax", "string")
    )
    transfers = db.create_collection("c", schema, type=Transfer)
    transfers.put("a", {})
    with pytest.raises(SchemaError, match="does not declare the field 'fax'"):
        transfers.put("a", {"fax": "555"})
    transfers.update("b", {"$inc": {"cents": 1}}, upsert=True)
    assert [each.to_dict() for each in transfers.untyped.values()] == [{"cents": 5}, {"cents": 6}]


@pytest.mark.parametrize(
    ("changes", "message"),
    [
        ({"payment": Transfer()}, "does not declare the field 'payment.reference'"),
        ({"others": [Payment(), Transfer()]}, "does not declare the field 'others.reference'"),
        ({"pair": (1, Transfer())}, "does not declare the field 'pair.reference'"),
        ({"payment": Cash()}, "the Cash in 'payment' would read back as a Payment"),
        ({"extra": {"key": UUID(int=1)}}, "the UUID in 'extra.key' would read back as a str"),
        ({"extra": (1, 2)}, "the tuple in 'extra' would read back as a list"),
        ({"extra": {"at": [(1, 2)]}}, "the tuple in 'extra.at' would read back as a list"),
        ({"due": "2027-01-04"}, "the str in 'due' would read back as a date"),
    ],
)
def test_a_value_that_reads_back_as_another_is_rejected(db, changes, message):
    orders = db.create_collection("c", type=Order)
    orders.put("a", Order())
    for write in (
        lambda: orders.put("a", Order(**changes)),
        lambda: orders.update("a", changes),
        lambda: orders.update("a", Order(**changes)),
        lambda: orders.find_one_and_update({}, {"$set": changes}),
        lambda: db.queue("q", type=Order).put(Order(**changes)),
    ):
        with pytest.raises(SchemaError, match=message):
            write()
    assert orders.untyped["a"].version == 1


@pytest.mark.parametrize("instance", [Charge(amount=1990), Doubling(1)], ids=repr)
def test_an_instance_that_each_read_would_change_is_rejected(db, instance):
    typed = db.create_collection("c", type=type(instance))
    typed.untyped.put("a", {"amount": 1})
    for write in (
        lambda: typed.put("a", instance),
        lambda: typed.update("a", instance, exclude_unset=False),
        lambda: db.queue("q", type=type(instance)).put(instance),
    ):
        with pytest.raises(SchemaError, match="'amount' would read back as another value"):
            write()
    assert typed.untyped["a"].version == 1


def test_the_input_of_such_a_validator_is_written_only_through_untyped(db):
    charges = db.create_collection("c", type=Charge)
    with pytest.raises(SchemaError, match="'amount' would read back as another value"):
        charges.put("a", {"amount": 1990})
    charges.untyped.insert("a", {"amount": 1990})
    charges.update("a", [{"$set": {"note": "paid"}}])
    assert charges["a"] == Charge(amount=1990, note="paid")


def test_a_value_that_every_read_replaces_is_rejected(db):
    counter = itertools.count()

    @dataclasses.dataclass
    class Stamped:
        stamp: int = 0

        def __post_init__(self):
            self.stamp = next(counter)

    stamped = db.create_collection("c", type=Stamped)
    with pytest.raises(SchemaError, match="'stamp' would read back as another value each time"):
        stamped.put("a", Stamped())
    assert not stamped


class Status(enum.Enum):
    PAID, UNKNOWN = "paid", "unknown"

    @classmethod
    def _missing_(cls, value):
        return cls.UNKNOWN


class Person(BaseModel):
    name: Annotated[str, pydantic.AfterValidator(str.lower)]


def by_name(people):
    return sorted(people, key=lambda person: person.name)


def lower_keys(counts):
    return {key.lower(): count for key, count in counts.items()}


class Shared(BaseModel):
    n: int = Field(0, ge=0)
    status: Status = Status.PAID
    people: Annotated[list[Person], pydantic.AfterValidator(by_name)] = []
    counts: Annotated[dict[str, int], pydantic.AfterValidator(lower_keys)] = {}
    limit: int | None = None


PEOPLE = [{"name": "Bob", "iban": "B"}, {"name": "Al", "iban": "A"}]


def test_an_update_leaves_the_values_of_other_writers(db):
    shared = db.create_collection("c", type=Shared)
    stored = {"status": "refunded", "people": PEOPLE, "counts": {"K": 1}}
    shared.untyped.put("a", stored)
    shared.update("a", {"$inc": {"n": 1}})
    shared.find_one_and_update({}, {"$inc": {"n": 1}}, return_new=False)
    assert shared.untyped["a"].to_dict() == stored | {"n": 2}


def test_a_validator_must_not_rearrange_what_an_update_keeps(db):
    shared = db.create_collection("c", type=Shared)
    shared.untyped.put("a", {"people": PEOPLE, "counts": {}})
    with pytest.raises(SchemaError, match="rearranges the items"):
        shared.update("a", {"$push": {"people": {"name": "cy"}}})
    with pytest.raises(SchemaError, match="changes the keys"):
        shared.update("a", {"$inc": {"counts.K": 1}})
    assert shared.untyped["a"].version == 1


def test_a_missing_optional_field_stays_missing(db):
    shared = db.create_collection("c", type=Shared)
    shared.put("a", {})
    shared.update("a", {"$inc": {"limit": 1}})
    assert shared["a"].limit == 1


def test_each_operator_rejects_the_fields_of_a_subclass(db):
    @dataclasses.dataclass
    class Secret(Line):
        password: str = "secret"

    @dataclasses.dataclass
    class Cart:
        lines: list[Line] = dataclasses.field(default_factory=list)

    carts, lines = db.create_collection("c", type=Cart), db.create_collection("d", type=Line)
    for write in (
        lambda: carts.update("a", {"$push": {"lines": Secret(1)}}, upsert=True),
        lambda: carts.update("a", {"lines": [Secret(1)]}, upsert=True),
        lambda: lines.update("a", Secret(1), upsert=True),
    ):
        with pytest.raises(SchemaError, match="does not declare the field '(lines.)?password'"):
            write()
    assert not carts and not lines


def test_a_property_that_raises_rejects_the_write(db):
    class Player(User):
        @pydantic.computed_field
        def ratio(self) -> float:
            return 1 / 0

    players = db.create_collection("c", type=Player)
    with pytest.raises(SchemaError, match="raised ZeroDivisionError"):
        players.put("a", {"email": "A"})
    assert not players


def test_the_rows_of_a_table_are_validated_first(db):
    pyarrow = pytest.importorskip("pyarrow")
    users = db.create_collection("c", type=User)
    with pytest.raises(SchemaError, match="document 'b'"):
        users.put_arrow(pyarrow.table({"_id": ["a", "b"], "email": ["A", None]}))
    assert not users
    assert users.put_arrow(pyarrow.table({"_id": ["a"], "email": ["A"]})) == 1
    assert users.untyped["a"] == {"email": "a", "token": str(users["a"].token)}


def test_an_empty_update_validates_older_documents(db):
    users = db.create_collection("c", type=User)
    users.untyped.put("a", {"email": "A", "fax": "555"})
    assert users.update_where({}, {}, batch_size=10) == 1
    assert users.untyped["a"] == {"email": "a", "token": str(users["a"].token), "fax": "555"}


@pytest.mark.needs("unique_indexes")
def test_a_validator_protects_a_unique_index(db):
    users = db.create_collection("c", type=User)
    users.create_index("email", unique=True)
    users.put_many({"a": User(email="a"), "b": User(email="b")})
    modified = users["b"]
    modified.email = "A"
    for write in (
        lambda: users.put("b", modified),
        lambda: users.add({"email": "A"}),
        lambda: users.update("b", [{"$set": {"email": {"$toUpper": "a"}}}]),
    ):
        with pytest.raises(UniqueError):
            write()


@pytest.mark.needs("unique_indexes")
def test_a_unique_index_on_the_strings_of_decimals_is_rejected(db):
    class Item(BaseModel):
        sku: str = ""
        size: Annotated[Decimal, pydantic.PlainSerializer(str)]
        price: Annotated[Decimal, pydantic.PlainSerializer(lambda price: f"{price:.2f}")]

    items = db.create_collection("c", type=Item)
    for fields, where in ("size", None), (["sku", "-size"], None), ("sku", {"size": Decimal(1)}):
        with pytest.raises(QueryError, match="'size', because its Decimal values are stored as"):
            items.create_index(fields, unique=True, where=where)
    assert not items.indexes
    items.create_index("price", unique=True)
    items.add({"size": 1, "price": "1.0"})
    with pytest.raises(UniqueError):
        items.add({"size": 2, "price": "1.00"})
    assert items.count({"price": 1}) == 1


def test_extra_items_that_msgspec_drops_are_rejected(db):
    msgspec = pytest.importorskip("msgspec")
    extensions = pytest.importorskip("typing_extensions")
    counts = extensions.TypedDict("Counts", {"name": str}, extra_items=int)
    model = msgspec.defstruct("Report", [("counts", counts), ("earlier", list[counts], [])])
    reports, more = db.create_collection("c", type=model), {"name": "n", "hits": 1}
    reports.untyped.put("a", {"counts": {"name": "n", "foreign": 1}})
    for write in (
        lambda: reports.put("a", model(more)),
        lambda: reports.update("a", {"counts": more}),
        lambda: reports.update("a", {"$inc": {"counts.hits": 1}}),
        lambda: reports.update("a", {"$push": {"earlier": more}}),
        lambda: reports.update("b", {"counts": more}, upsert=True),
        lambda: reports.update_where({}, [{"$set": {"counts.hits": 1}}]),
        lambda: reports.find_one_and_update({}, {"$set": {"counts.hits": 1}}),
        lambda: reports.find_one_and_update({}, {"counts": more}),
    ):
        with pytest.raises(SchemaError, match=r"\.hits'"):
            write()
    reports.update("a", {"$set": {"counts.name": "m"}})
    assert [each["counts"] for each in reports.untyped.values()] == [{"name": "m", "foreign": 1}]


@pytest.mark.slow
def test_an_update_larger_than_an_entry_of_the_raft_log(db):
    lines = db.create_collection("c", type=Line)
    lines.untyped.put_many(
        (str(n), {"count": 1, "total": 10, "pad": "x" * 60_000}) for n in range(90)
    )
    assert lines.update_where({}, {"$inc": {"count": 1}}) == 90
    assert lines.count({"total": 20}) == 90


def test_tables_accept_any_name_of_a_field(db):
    pytest.importorskip("pyarrow")

    class Account(BaseModel, alias_generator=str.upper, serialize_by_alias=True):
        id: str = ""
        name: str = "Ada"
        secret: str = "x"

    accounts = db.create_collection("c", type=Account, id_field="id")
    accounts.put("a", Account())
    for fields in ["-secret"], {"secret": 0}, {"id": 1, "name": 1}, iter(["id", "name"]):
        assert accounts.to_arrow(fields).to_pylist() == [{"_id": "a", "NAME": "Ada"}]
