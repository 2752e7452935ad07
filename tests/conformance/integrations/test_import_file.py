"""Collection.import_file."""

import json
import sqlite3
import subprocess
import sys
import warnings
from contextlib import closing
from dataclasses import dataclass
from datetime import date, datetime
from decimal import Decimal
from typing import Annotated
from uuid import UUID, uuid4

import pytest

import velocity
import velocity.aio
from support.waiting import run_async
from velocity import Schema, SchemaError


@pytest.fixture
def file(tmp_path, monkeypatch):
    monkeypatch.setenv("XDG_STATE_HOME", str(tmp_path / "state"))

    def file(content, name="a.csv"):
        (tmp_path / name).write_bytes(content if isinstance(content, bytes) else content.encode())
        return tmp_path / name

    return file


@pytest.mark.needs("native_types")
def test_options_outrank_the_schema_the_documents_and_the_data(db, file):
    shops = db.create_collection("shops", Schema().add_field("zip", "string"))
    shops["x"] = {"zip": "0150", "rent": Decimal(1), "size": "big"}
    path = file("k,zip,rent,size,since\na,10115,$19.90,5,2026-03-01\n")
    planned = shops.import_file(path, id_field="k", types={"size": "int"}, dry_run=True)
    assert [(each.type, each.origin) for each in planned.columns] == [
        ("string", "data"), ("string", "schema"), ("decimal", "documents"),
        ("int", "option"), ("date", "data"),
    ]  # fmt: skip
    assert len(shops) == 1
    assert shops.import_file(path, id_field="k", types={"size": "int"}).columns == planned.columns
    shops.import_file(file('{"k": "b", "zip": 10115, "rent": 19.90}', "b.json"), id_field="k")
    for id in "ab":
        assert repr((shops[id]["zip"], shops[id]["rent"])) == "('10115', Decimal('19.90'))"


@pytest.mark.parametrize("bad", ["12 pcs", "012", "n/a"])
def test_a_corrected_file_repairs_a_column(bad, db, file):
    stock = db.create_collection("stock")
    rows = "".join(f"s{n},{n}\n" for n in range(30))
    for cell, kind in (bad, str), ("12", int):
        stock.import_file(file(f"k,n\n{rows}z,{cell}\n"), id_field="k")
        assert {type(each["n"]) for each in stock.scan()} == {kind}


def test_replacing_only_some_strings_with_numbers_is_rejected(db, file):
    shops = db.create_collection("shops")
    shops.import_file(file("k,zip\na,6O1\nb,10001\n"), id_field="k")
    with pytest.raises(SchemaError, match="the stored documents have string"):
        shops.import_file(file("k,zip\nb,10001\nc,90210\n"), id_field="k")
    assert [each["zip"] for each in shops.scan()] == ["6O1", "10001"]


@pytest.mark.parametrize("codes", [["A12", "B7", "300"], ["00601", "90210", "10001"]])
def test_a_column_of_codes_stays_strings_if_a_file_has_only_digits(db, file, codes):
    parts = db.create_collection("parts")
    rows = "".join(f"p{n},{code}\n" for n, code in enumerate(codes))
    parts.import_file(file(f"k,code\n{rows}"), id_field="k")
    report = parts.import_file(file("k,code\nnew,90210\n"), id_field="k")
    assert parts["new"]["code"] == "90210"
    assert report.columns[1].origin == "documents"


def test_stored_strings_of_numbers_require_a_type(db, file):
    values = db.create_collection("values")
    values["x"] = {"w": "150"}
    path, options = file("k,v\na,10115\n"), {"id_field": "k", "rename": {"v": "w"}}
    for dry_run in True, False:
        with pytest.raises(SchemaError, match="types={'v': 'string'}.*types={'v': 'int'}"):
            values.import_file(path, dry_run=dry_run, **options)
    assert "a" not in values
    values.import_file(path, types={"v": "int"}, **options)
    assert values["a"]["w"] == 10115
    values.import_file(path, types={"v": "string"}, **options)
    assert values["a"]["w"] == "10115"


def test_a_string_field_takes_dates_as_they_are_written(db, file):
    days = db.create_collection("days", Schema().add_field("on", "string"))
    days.import_file(file("k,on\na,31/03/2026\n"), id_field="k")
    assert days["a"]["on"] == "31/03/2026"


@pytest.mark.parametrize(
    "last, problem",
    [("z,many", "as the schema requires"), ("z,", "required"), ("z" * 70_000 + ",1", "id")],
    ids=range(3),
)
def test_an_invalid_row_stores_nothing(last, problem, db, file):
    stock = db.create_collection("stock", Schema().add_field("n", "int", required=True))
    path = file("k,n\n" + "".join(f"k{n},{n}\n" for n in range(1100)) + last)
    with pytest.raises(SchemaError, match=f"line 1102: .*{problem}.*on_error='skip'"):
        stock.import_file(path, id_field="k")
    assert len(stock) == 0
    report = stock.import_file(path, id_field="k", on_error="skip")
    assert (report.documents, report.invalid, len(report.errors), len(stock)) == (1100, 1, 1, 1100)


@pytest.mark.needs("unique_indexes")
def test_unique_indexes_are_checked_before_the_first_write(db, file):
    users = db.create_collection("users")
    users.create_index("mail", unique=True)
    users["old"] = {"mail": "taken"}
    for mail in "taken", "free":
        with pytest.raises(SchemaError, match=r"line 3: .*\(0 documents imported"):
            users.import_file(file(f"k,mail\na,free\nb,{mail}\n"), id_field="k")
    assert list(users) == ["old"]
    for dry_run in True, False:
        report = users.import_file(
            file("k,mail\nold,moved\na,taken\n"), id_field="k", dry_run=dry_run
        )
        assert (report.documents, report.replaced, report.repeated) == (2, 1, 0)


def test_several_files(db, file):
    shops = db.create_collection("shops")
    paths = [file("n,zip\n1,0150\n"), file("n,zip\n2,1234\n", "b.csv")]
    with pytest.raises(SchemaError, match=r"c\.json: line 1"):
        shops.import_file([*paths, file("{", "c.json")], auto_id=True)
    assert shops.import_file(iter(paths), auto_id=True).documents == 2
    assert [each["zip"] for each in shops.scan()] == ["0150", "1234"]


@pytest.mark.needs("synchronous_api")
def test_a_repeated_id_is_an_invalid_row(db, file):
    rows, path = db.create_collection("c"), file("k,n\na,1\nb,2\na,3\n")
    with pytest.raises(SchemaError, match="line 4: an earlier line has the same id 'a'"):
        rows.import_file(path, id_field="k")
    assert not len(rows)
    report = rows.import_file(path, id_field="k", on_error="skip")
    assert (report.documents, report.invalid, report.repeated, rows["a"]["n"]) == (2, 1, 1, 1)


def test_a_column_named_id_must_hold_the_ids(db, file):
    rows, path = db.create_collection("c"), file("_id,k\n1,a\n")
    with pytest.raises(SchemaError, match="'_id' must be the document's id, got 1. Use id_field"):
        rows.import_file(path, id_field="k")
    assert not len(rows)
    rows.import_file(path, id_field="_id")
    rows.import_file(file("_id,k\nb,b\n"), id_field="k", types="string")
    assert [each.id for each in rows.scan()] == ["1", "b"]


def test_invalid_arguments(db, file):
    collection, path = db.create_collection("c"), file("k,n\na,1\n")
    with pytest.raises(TypeError, match="Did you mean 'skip_footer'"):
        collection.import_file(path, skipfooter=1)
    with pytest.raises(FileNotFoundError):
        collection.import_file(path.with_name("absent"))
    with pytest.raises(SchemaError, match="id_field= with one of 'k', 'n', or auto_id=True"):
        collection.import_file(path)
    for name in velocity.ImportOptions.__annotations__:
        with pytest.raises(SchemaError, match=f"^{name}="):
            collection.import_file(path, **{name: 1.5})


def test_the_application_keeps_its_locks_on_an_sqlite_file(tmp_path):
    path = tmp_path / "app.sqlite"
    write = (
        "import sqlite3, sys; sqlite3.connect(sys.argv[1], timeout=0).execute('BEGIN IMMEDIATE')"
    )
    with closing(sqlite3.connect(path)) as connection, velocity.open() as db:
        connection.executescript("CREATE TABLE t AS SELECT 1 AS n; BEGIN IMMEDIATE")
        assert db.create_collection("t").import_file(path, auto_id=True).documents == 1
        other = subprocess.run([sys.executable, "-c", write, path], capture_output=True, timeout=60)
        assert b"database is locked" in other.stderr


@pytest.mark.needs("native_types")
def test_a_model_plans_and_validates(db, file):
    pydantic = pytest.importorskip("pydantic")

    class Sale(pydantic.BaseModel):
        number: int
        zip: str
        net: Decimal
        at: pydantic.NaiveDatetime
        due: date
        state: str = "open"

    sales = db.create_collection("s", type=Sale, id_field="number")
    text = "number,zip,net,at,due\n1,10115,$19.90,2026-03-01 9:30,31.03.2026\n"
    with pytest.raises(SchemaError, match="line 3"):
        sales.import_file(file(text + "2,1,,2026-03-01 9:30,31.03.2026\n"), id_field="number")
    with pytest.raises(SchemaError, match="cannot hold"):
        sales.import_file(file(text), auto_id=True)
    assert len(sales) == 0
    sales.import_file(file(text), id_field="number")
    found = sales.find_one({"at": {"$gte": datetime(2026, 3, 1)}, "state": "open"})
    assert repr(found) == repr(
        Sale(number=1, zip="10115", net="19.90", at="2026-03-01T09:30", due="2026-03-31")
    )


@dataclass
class Part:
    stock: int
    name: str
    note: str = "none"
    shelf: int = 1
    price: float | None = 9.5


def test_an_empty_cell_gives_the_default_of_a_field_that_cannot_be_none(db, file):
    parts, header = db.create_collection("parts", type=Part), "_id,stock,name,note,shelf,price\n"
    parts.import_file(file(f"{header}a,1,bolt,,,\n"), id_field="_id")
    stored = {"stock": 1, "name": "bolt", "note": "none", "shelf": 1, "price": None}
    assert parts.untyped["a"].fields == stored
    for content, name in [
        (f"{header}b,,nut,,,\n", "a.csv"),
        (f"{header}b,1,,,,\n", "a.csv"),
        ('{"_id": "b", "stock": 1, "name": "nut", "shelf": null}', "a.json"),
    ]:
        with pytest.raises(SchemaError, match="not a valid Part"):
            parts.import_file(file(content, name), id_field="_id")


@pytest.mark.needs("unique_indexes")
def test_an_import_stores_what_put_stores(db, file):
    pydantic = pytest.importorskip("pydantic")

    class User(pydantic.BaseModel):
        mail: Annotated[str, pydantic.AfterValidator(str.lower)]
        token: UUID = pydantic.Field(default_factory=uuid4)

        @pydantic.computed_field
        def host(self) -> str:
            return self.mail.partition("@")[2]

    users = db.create_collection("users", type=User)
    users.create_index("mail", unique=True)
    users.import_file(file("_id,mail,token,host\na,Ada@Example.com,,stale\n"), id_field="_id")
    token = str(users["a"].token)
    stored = {"mail": "ada@example.com", "token": token, "host": "example.com"}
    assert users.untyped["a"].fields == stored
    with pytest.raises(SchemaError, match="line 2: .*mail"):
        users.import_file(file("_id,mail\nb,ADA@example.com\n"), id_field="_id")


@pytest.mark.parametrize("ids", [{"id_field": "_id"}, {"auto_id": True}])
def test_an_index_on_the_id_field_finds_imported_documents(ids, db, file):
    parts = db.create_collection("parts", type=Part, id_field="name")
    parts.create_index("name")
    parts.import_file(file("_id,stock\nbolt,1\n" if "id_field" in ids else "stock\n1\n"), **ids)
    [stored] = parts.untyped.scan()
    assert stored["name"] == stored.id


@pytest.mark.parametrize("format", ["csv", "sqlite"])
def test_an_export_with_serializers_imports_back(format, db, tmp_path):
    pydantic = pytest.importorskip("pydantic")

    def split(value):
        return value.split("|") if isinstance(value, str) else value

    class Post(pydantic.BaseModel):
        tags: Annotated[
            list[str], pydantic.BeforeValidator(split), pydantic.PlainSerializer("|".join)
        ]
        part: Part

    source, copy = (db.create_collection(name, type=Post) for name in ("source", "copy"))
    source["a"] = Post(tags=["x", "y"], part=Part(1, "bolt"))
    with warnings.catch_warnings():
        warnings.simplefilter("ignore")  # it describes an import without the model
        source.export_file(tmp_path / f"a.{format}")
    copy.import_file(tmp_path / f"a.{format}", id_field="_id")
    assert copy.untyped["a"] == source.untyped["a"]


def test_only_the_column_of_the_ids_may_be_undeclared(db, file):
    parts = db.create_collection("parts", type=Part)
    with pytest.raises(SchemaError, match="line 2: .*does not declare the field 'password'"):
        parts.import_file(file("k,stock,name,password\na,1,bolt,secret\n"), id_field="k")
    assert not len(parts)
    parts.import_file(file("k,stock,name\na,1,bolt\n"), id_field="k")
    assert parts["a"] == Part(1, "bolt") and "k" not in parts.untyped["a"]


def test_a_column_that_contradicts_the_id_is_rejected(db, file):
    parts = db.create_collection("parts", type=Part, id_field="name")
    with pytest.raises(SchemaError, match="'name' is the id field .* got 'bolt'"):
        parts.import_file(file("_id,stock,name\na,1,bolt\n"), id_field="_id")
    assert not len(parts)


@pytest.mark.parametrize("format", ["csv", "tsv", "xlsx"])
def test_an_export_keeps_empty_strings_apart_from_nulls(format, db, tmp_path):
    pytest.importorskip("openpyxl")
    source, copy = db.create_collection("source"), db.create_collection("copy")
    source.put_many([("a", {"v": "", "w": None}), ("b", {"v": None, "w": ""})])
    source.export_file(tmp_path / f"a.{format}")
    copy.import_file(tmp_path / f"a.{format}", id_field="_id")
    assert [(each["v"], each["w"]) for each in copy.scan()] == [("", None), (None, "")]


def test_a_file_that_quotes_every_cell_has_no_empty_strings(db, file):
    rows = db.create_collection("rows")
    rows.import_file(file('\ufeff"k","v"\r\n"a",""\r\n"b","x"\r\n'), id_field="k")
    assert rows["a"]["v"] is None


def test_asyncio(file):
    @dataclass
    class Shop:
        zip: str

    async def main():
        async with velocity.aio.open() as db:
            plain, typed = (
                await db.create_collection("a"),
                await db.create_collection("b", type=Shop),
            )
            for each in plain, typed:
                await each.import_file(file("k,zip\na,1\n"), id_field="k")
            assert ((await plain.get("a"))["zip"], await typed.get("a")) == (1, Shop("1"))

    run_async(main())


@pytest.mark.needs("unique_indexes")
def test_a_mongodump_keeps_its_indexes(db, file):
    bson = pytest.importorskip("bson")
    one = {"$numberInt": "1"}
    indexes = [
        {"name": "_id_", "key": {"_id": one}},
        {"name": "mail_1", "key": {"mail": one}, "unique": True, "sparse": True},
        {
            "name": "part",
            "key": {"a": 1.0, "b": -1},
            "partialFilterExpression": {"a": {"$gt": one}},
        },
        {"name": "ttl", "key": {"at": one}, "expireAfterSeconds": one},
        {"name": "geo", "key": {"place": "2dsphere"}},
    ]
    file(json.dumps({"indexes": indexes, "options": {"capped": True}}), "u.metadata.json")
    path = file(b"".join(bson.encode({"_id": id}) for id in "ab"), "u.bson")
    users = db.create_collection("users")
    users.import_file(path, id_field="_id", dry_run=True)
    assert not users.indexes
    notes = str(users.import_file(path, id_field="_id"))
    assert {each.name: (each.fields, each.unique, each.where) for each in users.indexes} == {
        "mail_1": (("mail",), True, {"mail": {"$exists": True}}),
        "part": (("a", "-b"), False, {"a": {"$gt": 1}}),
        "ttl": (("at",), False, None),
    }
    assert (
        "'geo' of the dump is not created" in notes and "not expire" in notes and "capped" in notes
    )
    assert users.import_file(path, id_field="_id").replaced == 2
    file("[", "u.metadata.json")
    with pytest.raises(SchemaError, match="cannot read the indexes"):
        users.import_file(path, id_field="_id")
