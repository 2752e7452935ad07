"""Columns with the same name are numbered."""

import sqlite3
from contextlib import closing

import pytest

from support.importing import file_of, imported


@pytest.fixture(params=["csv", "xlsx", "parquet", "arrow"])
def load(request, tmp_path):
    """Import a row with the values 1, 2, ... below these names."""

    def load(names, options=""):
        names = names.split(",")
        content = file_of([names, list(range(1, len(names) + 1))], request.param)
        return imported(tmp_path, content, options, f"a.{request.param}")

    return load


@pytest.mark.parametrize(
    "names, fields",
    [
        ("a,b,a,a", "a,b,a_2,a_3"),
        ("a,a,a_2", "a,a_3,a_2"),
        ("a_2,a,a,a_2", "a_2,a,a_3,a_2_2"),
        ("_id,_id", "_id,_id_2"),
    ],
)
def test_repetitions_get_the_first_free_number(names, fields, load):
    outcome = load(names, "--id-field _id" if "_id" in names else "")
    assert [list(row.items()) for row in outcome.rows] == [
        [(name, n) for n, name in enumerate(fields.split(","), 1)]
    ]
    assert "columns that repeat a name are imported as '" in outcome.messages


def test_options_take_the_numbered_names(load):
    outcome = load("id,id,id", "--id-field id_2 --types id_3=string --rename id=first")
    assert outcome.documents == {"2": {"first": 1, "id_2": 2, "id_3": "3"}}
    assert load("id,id", "--id-field id").documents == {"1": {"id": 1, "id_2": 2}}
    assert load("a,a,b", "--rename a_2=c --rename b=a_2").rows == [{"a": 1, "c": 2, "a_2": 3}]
    refused = load("a,a,b", "--rename b=a_2")
    assert refused.code == 2 and "two fields would have the name 'a_2'" in refused.messages


def test_numbered_names_avoid_nested_objects(load):
    assert load("a.b,a.b,a.b_2.c,d,d,d_2.e", "--nest").rows == [
        {"a": {"b": 1, "b_3": 2, "b_2": {"c": 3}}, "d": 4, "d_3": 5, "d_2": {"e": 6}}
    ]


@pytest.mark.parametrize("format", ["csv", "xlsx"])
def test_a_header_of_a_table_is_recognized_as_it_is_written(format, tmp_path):
    names = ["a", "", "a", "column 2"]
    content = file_of([names, [1, 2, 3, 4], names], format)
    outcome = imported(tmp_path, content, name=f"a.{format}")
    assert outcome.rows == [{"a": 1, "column 2_2": 2, "a_2": 3, "column 2": 4}]
    assert "skipped a repetition of the header" in outcome.messages


def test_sqlite_numbers_the_columns_of_a_view(tmp_path):
    with closing(sqlite3.connect(tmp_path / "a.db")) as connection:
        connection.execute('CREATE VIEW v AS SELECT 1 AS a, 2 AS a, 3 AS "a:1", 4 AS A')
    [row] = imported(tmp_path, (tmp_path / "a.db").read_bytes(), name="a.db").rows
    assert list(row.items())[:2] == [("a", 1), ("a:1", 2)]
    assert list(row.values()) == [1, 2, 3, 4]
