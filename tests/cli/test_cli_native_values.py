"""Decimals, dates and naive datetimes in the data commands and the shell."""

import io
import json
import sys

import pytest

import velocity
from velocity.py.tools.cli import main
from velocity.py.tools.cli.data import queries

ORDER = {
    "net": {"$numberDecimal": "19.90"},
    "day": {"$time": "2026-03-01"},
    "lines": [{"at": {"$time": "2026-03-01T09:30:00"}}],
}


@pytest.fixture
def run(tmp_path, capsys):
    def run(command, *arguments, code=0):
        assert main([command, "-d", str(tmp_path / "data"), *arguments]) == code
        return capsys.readouterr()

    run("put", "orders", "a", json.dumps(ORDER))
    return run


def test_a_document_is_printed_as_it_was_written(run):
    fields = {**ORDER, "literal": {"$object": {"$numberDecimal": "x"}}}
    run("put", "orders", "b", json.dumps(fields))
    assert json.loads(run("get", "orders", "b").out) == fields
    assert run("count", "orders", json.dumps(ORDER)) == ("2\n", "")


def test_the_shell_computes_exactly(run, monkeypatch):
    script = """update orders a {$inc: {net: {$numberDecimal: '0.10'}}}
        aggregate orders [{$group: {_id: '$day', net: {$sum: '$net'}}}]"""
    monkeypatch.setattr(sys, "stdin", io.StringIO(script))
    row = json.loads(run("shell").out.splitlines()[-1])
    assert row == {"_id": ORDER["day"], "net": {"$numberDecimal": "20.00"}}


def test_a_table_keeps_the_scale(run, monkeypatch):
    monkeypatch.setattr(queries, "on_terminal", lambda: True)
    row = run("find", "orders").out.splitlines()[-1]
    assert row == 'a    19.90  2026-03-01  [{"at": "2026-03-01 09:30:00"}]'


@pytest.mark.parametrize(
    ("filter", "example"),
    [
        ({"net": {"$in": ["19.90"]}}, ORDER["net"]),
        ({"day": {"$gte": "2026-01-01"}}, ORDER["day"]),
    ],
)
def test_an_operand_of_another_type_warns(run, filter, example):
    out, err = run("count", "orders", json.dumps(filter))
    assert out == "0\n" and json.dumps(example) in err and err.count("\n") == 1


@pytest.mark.parametrize(
    ("filter", "problem"),
    [
        ({"net": {"$numberDouble": "19.9"}}, "must be a Decimal"),
        ({"lines": {"$elemMatch": {"at": {"$gt": {"$date": 0}}}}}, "without a time zone"),
    ],
)
def test_an_operand_that_cannot_match_is_rejected(run, filter, problem):
    out, err = run("count", "orders", json.dumps(filter), code=2)
    assert out == "" and problem in err and err.count("\n") == 1


def test_exact_numbers_and_names_of_types_do_not_warn(run):
    filter = {"net": {"$gt": 0.5, "$lt": 20, "$type": "decimal"}}
    assert run("count", "orders", json.dumps(filter)) == ("1\n", "")


def test_a_legacy_collection_rejects_native_values(run, tmp_path):
    lookalikes = {"net": {"$numberDecimal": "19.90"}, "at": {"$date": "soon"}}
    with velocity.open(tmp_path / "data") as db:
        db._create_legacy("old").put("a", lookalikes)
    for arguments in ["put", "old", "a"], ["update", "old", "a"], ["count", "old"]:
        assert "migrate_types" in run(*arguments, json.dumps(ORDER), code=2).err
    run("put", "old", "b", run("get", "old", "a").out)
    with velocity.open(tmp_path / "data") as db:
        assert [each.fields for each in db["old"].scan()] == [lookalikes] * 2
    listed = map(json.loads, run("collections", "--json").out.splitlines())
    assert [each["name"] for each in listed if not each["native_types"]] == ["old"]


def test_the_retired_option_is_accepted_and_not_offered(run, capsys):
    run("put", "first", "a", json.dumps(ORDER), "--native-types")
    run("update", "second", "a", json.dumps(ORDER), "--upsert", "--native-types")
    assert run("get", "first", "a").out == run("get", "second", "a").out
    pytest.importorskip("shtab")
    for shell in "bash", "zsh", "fish":
        assert main(["completion", shell]) == 0
        assert "native-types" not in capsys.readouterr().out
