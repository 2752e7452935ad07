"""A number on the command line is a decimal, with all its digits, if its field holds decimals."""

import io
import shlex
import sys
from decimal import Decimal

import pytest

import velocity
from velocity._core.engine import work_count_start, work_examined
from velocity.py.tools.cli import main

LONG = "12345678901234567890.1234567890"
ORDER = {
    "price": Decimal("5.10"),
    "weight": 0.1,
    "count": 1,
    "lines": [{"net": Decimal("1.10")}, {"net": Decimal("2.20")}],
    "paid": [Decimal("3.30")],
}


@pytest.fixture
def db(tmp_path, monkeypatch):
    monkeypatch.chdir(tmp_path)
    with velocity.open("shop", share=True) as db:
        db.create_collection("orders").put("a", ORDER)
        yield db


@pytest.fixture(params=["command", "shell"])
def run(request, db, capfd, monkeypatch):
    """Run a command with unquoted JSON, which has no spaces. Return its output and its errors."""

    def run(line):
        if request.param == "shell":
            pytest.importorskip("json5")
            monkeypatch.setattr(sys, "stdin", io.StringIO(line.replace('"price"', "price")))
            assert main(["shell", "-d", "shop"]) == 0
        else:
            assert main(["-d", "shop", *shlex.split(line.replace('"', r"\""))]) == 0
        return capfd.readouterr()

    return run


def assert_same(found, expected):
    """Compare the types and the trailing zeros too."""
    assert repr(found) == repr(expected)


@pytest.mark.parametrize(
    ("update", "changes"),
    [
        ('{"price":19.90}', {"price": Decimal("19.90")}),
        ('{"price":20}', {"price": Decimal("20")}),
        (f'{{"$set":{{"price":{LONG}}}}}', {"price": Decimal(LONG)}),
        ('{"$inc":{"price":0.100,"count":1}}', {"price": Decimal("5.200"), "count": 2}),
        ('{"$mul":{"price":1.10}}', {"price": Decimal("5.6100")}),
        ('{"$max":{"price":19.90}}', {"price": Decimal("19.90")}),
        ('{"$pull":{"paid":3.30}}', {"paid": []}),
        ('{"$push":{"paid":{"$each":[1.50,2],"$slice":-2}}}', {"paid": [Decimal("1.50"), Decimal(2)]}),
        ('{"$set":{"lines.$[].net":0.10}}', {"lines": [{"net": Decimal("0.10")}] * 2}),
        ('{"$set":{"lines.1":{"net":0.10}}}', {"lines": [ORDER["lines"][0], {"net": Decimal("0.10")}]}),
        ('{"$set":{"lines.$[l].net":0.10}} --array-filters [{"l.net":2.20}]', {"lines": [ORDER["lines"][0], {"net": Decimal("0.10")}]}),
        ('[{"$set":{"price":{"$cond":{"if":{"$eq":["$weight",0.1]},"then":19.90,"else":0}}}}]', {"price": Decimal("19.90")}),
        ('{"weight":19.90,"count":2,"new":19.90}', {"weight": 19.9, "count": 2, "new": 19.9}),
        ('{"price":{"$numberDouble":"19.90"}}', {"price": 19.9}),
        ('{"weight":{"$numberDecimal":19.90}}', {"weight": Decimal("19.90")}),
    ],
)  # fmt: skip
@pytest.mark.parametrize("selection", ["a", '--filter {"price":5.10}'])
def test_an_update_keeps_the_type_of_each_field(db, run, selection, update, changes):
    assert run(f"update -c orders {selection} {update}").err == ""
    assert_same(db["orders"]["a"].to_dict(), ORDER | changes)


@pytest.mark.parametrize("id", ["a", "new"])
@pytest.mark.parametrize("command", ["put", "update --upsert"])
def test_a_document_gets_the_types_of_the_collection(db, run, command, id):
    run(f'{command} -c orders {id} {{"price":19.90,"weight":19.90,"lines":[{{"net":{LONG}}}]}}')
    found = db["orders"][id]
    assert_same([found["price"], found["weight"]], [Decimal("19.90"), 19.9])
    assert_same(found["lines"], [{"net": Decimal(LONG)}])


def test_the_schema_decides_in_an_empty_collection(db, run):
    schema = velocity.Schema().add_field("price", "decimal").add_field("weight", "float")
    db.create_collection("items", schema)
    run(f'put -c items a {{"price":{LONG},"weight":0.10}}')
    assert_same(db["items"]["a"].to_dict(), {"price": Decimal(LONG), "weight": 0.1})


def test_numbers_stay_floats_in_a_legacy_collection(db, run):
    db._create_legacy("plain").put("a", {"price": 5.1})
    assert run('update -c plain --filter {"price":5.10} {"price":19.90}') == ("1\n", "")
    assert_same(db["plain"]["a"]["price"], 19.9)


def test_a_float_that_replaces_a_decimal_string_warns(db, run):
    """In a legacy collection, models have stored decimals as strings."""
    db._create_legacy("plain").put("a", {"price": "5.10", "name": "pen"})
    assert run('update -c plain a {"name":19.90}').err == ""
    assert 'write "19.90"' in run('update -c plain a {"price":19.90}').err


@pytest.mark.parametrize(
    "filter",
    [
        '{"price":5.10,"weight":0.1}',
        '{"price":{"$gte":5.10,"$lte":5.10}}',
        '{"$or":[{"price":{"$in":[5.10]}}]}',
        '{"lines":{"$elemMatch":{"net":2.20}}}',
        '{"lines.net":1.10,"paid":[3.30]}',
        '{"$expr":{"$eq":["$price",5.10]}}',
    ],
)
def test_a_filter_matches_decimals(db, run, filter):
    db["orders"].put("b", {"price": Decimal("5.1000000000000000001")})
    assert run(f"count -c orders {filter}") == ("1\n", "")
    for line in (
        f"find -c orders {filter}",
        f'aggregate -c orders [{{"$sort":{{"_id":1}}}},{{"$match":{filter}}}]',
        f"watch -c orders {filter} --since 0 --limit 1",
        f"export -c orders --filter {filter}",
    ):
        assert run(line).out.count('"5.10"') == 1
    assert run(f"delete -c orders --filter {filter}") == ("1\n", "")


def test_an_export_reads_a_number_as_each_collection_needs_it(db, run):
    db._create_legacy("plain").put("float", {"price": 5.1})
    out, err = run('export --filter {"price":5.10}')
    assert '"id": "float"' in out and '"id": "a"' in out and err == ""


def test_a_partial_index_compares_with_a_decimal(db, run):
    run('index create -c orders count --where {"price":5.10}')
    assert_same(db["orders"].indexes[0].where, {"price": Decimal("5.10")})


def test_each_document_of_a_mixed_field_keeps_its_type(db, run):
    db["orders"].put("b", {"price": 5.1})
    out, err = run('count -c orders {"price":5.10}')
    assert out == "1\n" and 'write {"$numberDecimal": "5.10"}' in err
    for id in "ab":
        run(f'update -c orders {id} {{"price":19.90}}')
    assert_same([each["price"] for each in db["orders"].scan()], [Decimal("19.90"), 19.9])
    run('update -c orders --filter {} {"price":1.10}')
    assert_same(db["orders"]["a"]["price"], Decimal("1.10"))


def test_a_printed_document_is_put_back_unchanged(db, run):
    fields = {"values": [Decimal("1.10"), 2.2, 3], "": 0.1, "a..b": 0.1}
    db["orders"].put("b", fields)
    printed = run("get -c orders b --json").out
    run(f"put -c orders b {printed.replace(' ', '').strip()}")
    assert_same(db["orders"]["b"].to_dict(), fields)


def test_a_filter_finds_the_type_of_a_rare_value(db, run):
    db["orders"].put_many((f"n{n}", ORDER) for n in range(20_000))
    db["orders"].put("rare", {"fee": Decimal("0.10"), "price": 7.1})
    assert run('count -c orders {"fee":0.10}') == ("1\n", "")
    assert run('count -c orders {"price":{"$in":[8.10,7.10]}}').out == "1\n"


@pytest.mark.parametrize(
    "line",
    [
        'put -c orders new {"price":19.90,"new":0.1}',
        'update -c orders a {"price":19.90,"new":0.1}',
        'update -c orders a {"$set":{"lines.$[l].net":0.10}} --array-filters [{"l.net":2.20}]',
        'update -c orders --filter {"_id":"a","price":5.10,"weight":0.1,"new":{"$ne":0.1}} {}',
        'count -c orders {"price":19.90}',
    ],
)
def test_a_command_on_few_documents_does_not_scan(tmp_path, line):
    work_count_start()
    with velocity.open(tmp_path) as db:
        orders = db.create_collection("orders")
        orders.put_many((id, ORDER) for id in ["a", *map(str, range(20_000))])
        if line.startswith("count"):
            orders.create_index("price")
    before = work_examined()
    assert main(["-d", str(tmp_path), *line.split()]) == 0
    assert work_examined() - before < 15_000
