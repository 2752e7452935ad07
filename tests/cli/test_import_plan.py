"""The column plan of an import: amounts, dates, the target's types, names, ids and layout."""

import io
import json
import random
import re
from datetime import date, datetime, timezone
from decimal import Decimal
from functools import partial

import pytest

import velocity
from support.importing import imported, run

UTC = timezone.utc
NATIVE = "--native-types"


@pytest.fixture
def load(tmp_path):
    return partial(imported, tmp_path)


@pytest.fixture(params=["csv", "json"])
def column(request, load):
    """Import strings as the column v, from a format without types and from one with them."""

    def column(cells, options=""):
        if request.param == "json":
            return load(json.dumps([{"v": cell} for cell in cells]), options, "file.json")
        return load("n,v\n" + "".join(f'1,"{cell}"\n' for cell in cells), options)

    return column


def workbook(**sheets):
    book = pytest.importorskip("openpyxl").Workbook()
    for title, rows in sheets.items():
        sheet = book.create_sheet(title)
        for row in rows:
            sheet.append(row)
    book.save(file := io.BytesIO())
    return file.getvalue()


@pytest.mark.parametrize(
    "cells, digits",
    [
        (["$1,800.00", "-$3.25", "$-4", "($12.50)", "$2,000"], "1800.00 -3.25 -4 -12.50 2000"),
        (["1.800,00 €", "-0,5€", "3,25- €", "1.800 €"], "1800.00 -0.5 -3.25 1800"),
        (["(12.50)", "+7", "1.250"], "-12.50 7 1.250"),
        (["CHF 11'373.94", "5 CHF"], "11373.94 5"),
        (["1 800,50 kr", "\u22122,00 kr"], "1800.50 -2.00"),
        (["₹1,80,000.00"], "180000.00"),
        (["0.1234567890123456789012345678901234"], "0.1234567890123456789012345678901234"),
    ],
)
def test_amounts(cells, digits, column):
    values = column(cells, f"{NATIVE} --types v=decimal").column("v")
    assert repr(values) == repr([Decimal(each) for each in digits.split()])


@pytest.mark.parametrize(
    "cells, problem",
    [
        (["1.800 €", "5 €"], "is ambiguous"),
        (["$1,800"], "is ambiguous"),
        (["1,800"], "is ambiguous"),
        (["$5.00", "€5.00"], "in one currency"),
        (["1.50", "1,50"], "must be a number"),
        (["(-5.00)"], "must be a number"),
        (["5.00 DR"], "must be a number"),
        (["5", "NaN"], "--null NaN"),
        (["5", "-"], "--null -"),
    ],
)
def test_a_doubtful_amount_stores_nothing(cells, problem, column):
    outcome = column(cells, f"{NATIVE} --types v=decimal")
    assert (outcome.code, outcome.documents) == (2, None) and problem in outcome.messages


@pytest.mark.slow
def test_an_amount_with_a_currency_is_never_misread(column):
    rng, accepted = random.Random(1), 0
    for _ in range(150):
        marks = str.maketrans(",.", rng.choice([",.", ".,", " ,", "'."]))
        form, sign = rng.choice(["${}", "{} €", "EUR {}"]), rng.choice(["-{}", "({})"])
        numbers = [
            Decimal(rng.randint(-(10 ** (n := rng.randint(1, 8))), 10**n)).scaleb(-rng.randrange(4))
            for _ in range(rng.randint(1, 3))
        ]
        cells = [
            (sign if n < 0 else "{}").format(form.format(f"{abs(n):,f}".translate(marks)))
            for n in numbers
        ]
        outcome = column(cells, f"{NATIVE} --types v=decimal")
        assert "ambiguous" in outcome.messages or outcome.column("v") == numbers, cells
        accepted += not outcome.code
    assert accepted > 100


@pytest.mark.parametrize(
    "cells, options, last",
    [
        (["$800.00", "$1,200.50"], "", 1200.5),
        (["$800.00", "$1,200.50"], NATIVE, Decimal("1200.50")),
        (["+12,50", "+1,25"], NATIVE, Decimal("1.25")),
        (["NA", "-", "NA", "7"], "", 7),
        (["2/8/15", "2/24/15"], NATIVE, date(2015, 2, 24)),
        (["2019.04.17."], NATIVE, date(2019, 4, 17)),
        (["23-Jan-15"], "", "2015-01-23"),
        (["13.02.26 1:05 PM"], NATIVE, datetime(2026, 2, 13, 13, 5)),
        (["2026-02-25 12:34:56 +0100"], "", datetime(2026, 2, 25, 11, 34, 56, tzinfo=UTC)),
        (["2026-02-25 12:34 UTC"], "", datetime(2026, 2, 25, 12, 34, tzinfo=UTC)),
    ],
)
def test_the_reported_option_converts_a_column(cells, options, last, column):
    outcome = column(cells, options)
    assert outcome.column("v") == cells
    advice = re.search("column 'v' looks like .* use (.*)", outcome.messages)[1]
    outcome = column(cells, f"{options} {advice.replace(' and ', ' ')}")
    assert outcome.column("v")[-1] == last and type(outcome.column("v")[-1]) is type(last)
    assert "looks like" not in outcome.messages


@pytest.mark.parametrize(
    "cell", ["0150", "+47 912 345 678", "192.168.100.200", "INV 1001", "555-12-3456"]
)
def test_codes_are_not_reported(cell, column):
    assert "looks like" not in column([cell], NATIVE).messages


def test_dates_are_inferred_only_with_native_types(load):
    text = "on,at,local\n2026-03-31,2026-03-01T09:30,31/03/2026 9:05\n"
    assert load(text, NATIVE).rows == [
        {
            "on": date(2026, 3, 31),
            "at": datetime(2026, 3, 1, 9, 30),
            "local": datetime(2026, 3, 31, 9, 5),
        }
    ]
    legacy = load(text)
    assert legacy.rows == [
        {"on": "2026-03-31", "at": "2026-03-01T09:30", "local": "2026-03-31 09:05"}
    ]
    assert "'on', 'at', 'local' are stored as strings. For date values, use" in legacy.messages


def test_decimals_require_native_types(column):
    outcome = column(["$19.90"], "--types v=decimal")
    assert outcome.column("v") == [19.9] and NATIVE in outcome.messages


@pytest.mark.parametrize("native", ["", NATIVE])
def test_time_zones(native, column):
    options = f"{native} --timezone Europe/Oslo"
    outcome = column(["2026-01-01 12:00", "2026-10-25 02:30"], options)
    assert outcome.column("v") == [
        datetime(2026, 1, 1, 11, tzinfo=UTC),
        datetime(2026, 10, 25, 0, 30, tzinfo=UTC),
    ]
    assert "occur twice" in outcome.messages
    assert "does not exist in Europe/Oslo" in column(["2026-03-29 02:30"], options).messages


@pytest.mark.parametrize(
    "cells, options, problem",
    [
        (["2026-03-01 09:30"], "--types v=date", "--types v=naive_time"),
        (["2026-03-01 09:30"], "--types v=datetime", "--timezone"),
        (["2026-03-01 09:30Z"], "--types v=naive_time", "--types v=datetime"),
        (["13/02/26"], "--date-format %m/%d/%y", "no column"),
        (["01/02/26", "13/02/26"], "--date-format %m/%d/%y", "'13/02/26'"),
        (["2026111"], "--date-format v=%Y%m%d", "'2026111'"),
        (["1"], "--date-format DD/MM/YYYY", "strptime"),
        (["1"], "--date-format w=%Y%m%d", "column 'w' not found"),
        (["1"], "--timezone Oslo", "'Europe/Oslo'"),
        (["1"], "--range C1:A2", "B3:F20"),
        (["1"], "--rename w=x", "column 'w' not found"),
    ],
)
def test_options_that_do_not_fit(cells, options, problem, column):
    outcome = column(cells, f"{NATIVE} {options}")
    assert (outcome.code, outcome.documents) == (2, None) and problem in outcome.messages


@pytest.mark.parametrize("name", ["file.json", "file.yaml"])
@pytest.mark.parametrize("type, kind", [("string", str), ("decimal", Decimal)])
def test_types_apply_to_numbers_as_they_are_written(name, type, kind, load):
    pytest.importorskip("ruamel.yaml")
    text = '[{"v": 3.10, "w": {"v": 1.5}}, {"v": 0.12345678901234567890123, "w": null}]'
    outcome = load(text, f"{NATIVE} --types v={type}", name)
    assert repr(outcome.column("v")) == repr([kind("3.10"), kind("0.12345678901234567890123")])
    assert (outcome.column("w"), outcome.messages) == ([{"v": 1.5}, None], "")


def test_a_long_extended_decimal_can_become_a_string(load):
    text = json.dumps({"v": {"$numberDecimal": "1." + "1" * 33}})
    assert load(text, "--types v=string", "file.json").column("v") == ["1." + "1" * 33]


def test_renaming(load):
    text = "key,$ Amount\na,5\n"
    assert "Use --rename '$ Amount=Amount'" in load(text).messages
    options = "--rename '$ Amount=sum' --rename key=k --id-field k --types sum=string"
    assert load(text, options).documents == {"a": {"k": "a", "sum": "5"}}
    assert "two fields" in load(text, "--rename '$ Amount=key'").messages


def test_compound_ids(load):
    options = f"{NATIVE} --id-field a --id-field b"
    assert list(load("a,b\n1,1\n1,2\n2,1\n", options).documents) == ["1:1", "1:2", "2:1"]
    assert len(load("a,b\nx:y,z\nx,y:z\nx\\,y:z\n", options).documents) == 3
    assert load("a,b\nx,2026-03-01\n", options).documents == {
        "x:2026-03-01": {"a": "x", "b": date(2026, 3, 1)}
    }


def test_nulls_accumulate(column):
    assert column(["a", "b", "c"], "--null a --null b").column("v") == [None, None, "c"]


@pytest.mark.parametrize("name", ["file.csv", "file.xlsx"])
@pytest.mark.parametrize(
    "options", ["--range B2:C4", "--range b2:c --skip-footer 1", "--range B3:C4 --header k,v"]
)
def test_ranges_and_footers(name, options, load):
    rows = [
        ["Report"],
        ["x", "k", "v"],
        ["x", "a", 1, "remark"],
        ["x", "b", 2],
        [],
        ["x", "Checked"],
    ]
    text = "".join(",".join(map(str, row)) + "\n" for row in rows)
    outcome = load(text if name == "file.csv" else workbook(a=rows), options, name)
    assert outcome.rows == [{"k": "a", "v": 1}, {"k": "b", "v": 2}]
    assert ("Checked" in outcome.messages) == ("footer" in options)


def test_an_unnamed_last_column(load):
    rows = [{"k": "a", "v": 1}, {"k": "b", "v": 2, "column 3": "CR"}]
    assert load("k,v,\na,1,\nb,2,CR\n").rows == rows
    assert load(workbook(a=[["k", "v"], ["a", 1], ["b", 2, "CR"]]), "", "file.xlsx").rows == rows
    assert "the row has 4 cells" in load("k,v,\na,1,\nb,2,5,\n").messages


@pytest.mark.parametrize("options", ["", "--id-field Code"])
def test_several_labeled_facts_above_the_table(options, load):
    text = "Source,Survey,\n\nUpdated,2026-07-01,\n\nName,Code,2023,2024,\nA,a,1,2,\nB,b,3,4,\n"
    assert load(text, options).column("2024") == [2, 4]


def test_the_seed_of_one_sheet_is_not_used_for_another(tmp_path, monkeypatch):
    (tmp_path / "a.xlsx").write_bytes(workbook(Jan=[["n"], [1]], Feb=[["n"], [2]]))
    command = (
        "import",
        tmp_path / "a.xlsx",
        "-d",
        tmp_path / "db",
        "-c",
        "c",
        "--auto-id",
        "--table",
    )

    def interrupt(*_):
        raise KeyboardInterrupt

    with monkeypatch.context() as patched:
        patched.setattr("tqdm.tqdm.update", interrupt)
        assert run(*command, "Jan")[0] == 130
    assert run(*command, "Feb")[0] == run(*command, "Jan")[0] == 0
    with velocity.open(tmp_path / "db") as db:
        assert sorted(each["n"] for each in db["c"].scan()) == [1, 2]
    assert "migrate_types" in run(*command, "Jan", NATIVE)[1]
