"""The column plan of an import: amounts, dates, the target's types, names, ids and layout."""

import io
import json
import random
import re
import zipfile
from datetime import UTC, date, datetime
from decimal import Decimal
from functools import partial

import pytest

import velocity
from support.importing import imported, run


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


def interrupt(*_):
    raise KeyboardInterrupt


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
        (["1.800,-", "12,-- €", "-5,–", "3,50-"], "1800 12 -5 -3.50"),
        (["CHF 1'800.-", "(5.-)"], "1800 -5"),
        (["- 12,50", "–1\u2009800,00", "\u200e-5,00", "( 1,5 )"], "-12.50 -1800.00 -5.00 -1.5"),
        (["₹1,80,000.00"], "180000.00"),
        (["0.1234567890123456789012345678901234"], "0.1234567890123456789012345678901234"),
    ],
)
def test_amounts(cells, digits, column):
    values = column(cells, "--types v=decimal").column("v")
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
    outcome = column(cells, "--types v=decimal")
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
        outcome = column(cells, "--types v=decimal")
        assert "ambiguous" in outcome.messages or outcome.column("v") == numbers, cells
        accepted += not outcome.code
    assert accepted > 100


@pytest.mark.parametrize(
    "cells, last",
    [
        (["$800.00", "$1,200.50"], Decimal("1200.50")),
        (["+12,50", "+1,25"], Decimal("1.25")),
        (["NA", "-", "NA", "7"], 7),
        (["2/8/15", "2/24/15"], date(2015, 2, 24)),
        (["2019.04.17."], date(2019, 4, 17)),
        (["2026年3月4日"], date(2026, 3, 4)),
        (["23-Jan-15"], date(2015, 1, 23)),
        (["13.02.26 1:05 PM"], datetime(2026, 2, 13, 13, 5)),
    ],
)
def test_the_reported_option_converts_a_column(cells, last, column):
    outcome = column(cells)
    assert outcome.column("v") == cells
    advice = re.search("column 'v' looks like .* use (.*)", outcome.messages)[1]
    outcome = column(cells, advice.replace(" and ", " "))
    assert outcome.column("v")[-1] == last and type(outcome.column("v")[-1]) is type(last)
    assert "looks like" not in outcome.messages


@pytest.mark.parametrize(
    "cell", ["0150", "+47 912 345 678", "192.168.100.200", "INV 1001", "555-12-3456"]
)
def test_codes_are_not_reported(cell, column):
    assert "looks like" not in column([cell]).messages


@pytest.mark.parametrize("cell", ["2026-02-25 13:34 +0100", "2026-02-25 12:34 UTC"])
def test_a_time_with_its_zone_after_a_space(cell, load):
    expected = [datetime(2026, 2, 25, 12, 34, tzinfo=UTC)]
    assert load(f"n,v\n1,{cell}\n").column("v") == expected
    text = json.dumps({"v": cell})
    assert "--types v=datetime" in load(text, "", "a.json").messages
    assert load(text, "--types v=datetime", "a.json").column("v") == expected


def test_dates_are_inferred(load):
    text = "on,at,local\n2026-03-31,2026-03-01T09:30,31/03/2026 9:05\n"
    assert load(text).rows == [
        {
            "on": date(2026, 3, 31),
            "at": datetime(2026, 3, 1, 9, 30),
            "local": datetime(2026, 3, 31, 9, 5),
        }
    ]


def test_time_zones(column):
    options = "--timezone Europe/Oslo"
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
    outcome = column(cells, options)
    assert (outcome.code, outcome.documents) == (2, None) and problem in outcome.messages


@pytest.mark.parametrize("name", ["file.json", "file.yaml"])
@pytest.mark.parametrize("type, kind", [("string", str), ("decimal", Decimal)])
def test_types_apply_to_numbers_as_they_are_written(name, type, kind, load):
    pytest.importorskip("ruamel.yaml")
    text = '[{"v": 3.10, "w": {"v": 1.5}}, {"v": 0.12345678901234567890123, "w": null}]'
    outcome = load(text, f"--types v={type}", name)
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
    options = "--id-field a --id-field b"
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

    with monkeypatch.context() as patched:
        patched.setattr("tqdm.tqdm.update", interrupt)
        assert run(*command, "Jan")[0] == 130
    assert run(*command, "Feb")[0] == run(*command, "Jan")[0] == 0
    with velocity.open(tmp_path / "db") as db:
        assert sorted(each["n"] for each in db["c"].scan()) == [1, 2]


@pytest.fixture
def load_all(tmp_path):
    """Import several files, always into the same collection."""

    def load_all(texts, options):
        paths = [tmp_path / f"file{n}" for n in range(len(texts))]
        for path, text in zip(paths, texts):
            path.write_text(text)
        code, messages = run("import", *paths, "-d", tmp_path / "db", "-c", "c", *options.split())
        with velocity.open(tmp_path / "db") as db:
            return code, messages, [each.fields for each in db["c"].scan()] if "c" in db else []

    return load_all


@pytest.mark.parametrize("name", ["file.csv", "file.xlsx"])
@pytest.mark.parametrize(
    "cells", [("$1,800.00", "$2.50", "$1,802.50"), ("1.800,00 €", "2,50 €", "1.802,50 €")]
)
def test_a_total_with_a_currency_is_skipped(name, cells, load):
    rows = [("k", "n", "v"), *zip(("a", "b", "Total"), ("1", "2", ""), cells)]
    content = "\n".join(map(";".join, rows)) if name == "file.csv" else workbook(a=rows)
    outcome = load(content, "--types v=decimal", name)
    assert sum(outcome.column("v")) == Decimal("1802.50") and "row of totals" in outcome.messages


def test_three_decimals_are_not_assumed_silently(load):
    options = "--types v=decimal"
    for content, name in [
        ("k,v\na,1.800\nb,25\n", "file.csv"),
        ('k,v\n"12,50 €",1.800\n', "file.csv"),
        (workbook(a=[["k", "v"], ["a", "1.800"]]), "file.xlsx"),
    ]:
        assert "is ambiguous" in load(content, options, name).messages
        assert load(content, f"{options} --decimal ,", name).column("v")[0] == 1800
    assert "read with the decimal mark '.'" in load("k,v\na,1.085\n", options).messages
    export = load("_id,v\na,1.800\nb,25\n", f"{options} --id-field _id")
    assert export.column("v") == [Decimal("1.8"), 25]


@pytest.mark.parametrize(
    "cells, options, problem",
    [
        (["1.800,50", "2.500"], "--types v=decimal", "with --decimal"),
        (["2.500", "1.800,50"], "--types v=decimal", "with --decimal"),
        (["$5.00", "€5.00"], "--types v=decimal", "currency"),
        (["03.25.2026", "04.05.2026"], "", "with --dates"),
        (["03/04/2026", "04/25/2026"], "--date-format %d/%m/%Y", "Its format is"),
    ],
)
def test_files_that_contradict_each_other(cells, options, problem, load_all):
    texts = [f'n,v\n1,"{cell}"\n' for cell in cells]
    code, messages, rows = load_all(texts, f"--auto-id {options}")
    assert (code, rows) == (2, []) and problem in messages


def test_stray_text_of_an_earlier_import_does_not_spread(load_all):
    load_all(["k,n,ok\na,n/a,maybe\n"], "--id-field k")
    code, messages, rows = load_all(["k,n,ok\nb,5,true\n"], "--id-field k")
    assert (code, len(rows)) == (2, 1) and "To store it as it is, use --types n=int" in messages


def test_files_whose_columns_would_get_different_types_are_rejected(load_all):
    files = ["k,n\na,1\n", "k,n\nb,n/a\n"]
    code, messages, rows = load_all(files, "--id-field k")
    assert (code, rows) == (2, []) and "column 'n' has the type int or string" in messages
    assert load_all(files, "--id-field k --null n/a")[0] == 0


def test_an_id_must_not_repeat_in_a_later_file(load_all):
    code, messages, rows = load_all(["k,n\na,1\n", "k,n\nb,2\na,3\n"], "--id-field k")
    assert (code, rows) == (2, []) and "line 3: an earlier line has the same id 'a'" in messages


def test_a_sheet_with_rounding_errors_and_dates_as_text(load):
    book = workbook(a=[["v", "on"], [4.35 * 100, date(2026, 1, 3)], [0.1, "13/2/2026"]])
    options = "--types v=decimal --date-format %-d/%-m/%Y"
    assert load(book, options, "file.xlsx").rows == [
        {"v": 435, "on": date(2026, 1, 3)},
        {"v": Decimal("0.1"), "on": date(2026, 2, 13)},
    ]


@pytest.mark.parametrize("cell, value", [("1,50", 1.5), ("13.02.2026", date(2026, 2, 13))])
def test_the_reported_options_convert_the_text_of_a_sheet(cell, value, load):
    book = workbook(a=[["n", "v"], [1, cell]])
    advice = re.search("To convert them, use (.*)", load(book, "", "file.xlsx").messages)[1]
    assert load(book, advice.replace(" and ", " "), "file.xlsx").column("v") == [value]


def test_credits_and_debits_are_reported(column):
    assert "looks like amounts" in column(["12.50 CR", "1,300.00 DR"]).messages


def test_a_time_zone_completes_a_mixed_column_and_spares_ids(column):
    cells, options = ["2026-01-01 13:00", "2026-01-01T12:00Z"], "--timezone Europe/Oslo"
    assert column(cells, options).column("v") == [datetime(2026, 1, 1, 12, tzinfo=UTC)] * 2
    assert list(column(cells, f"{options} --id-field v").documents) == cells


def test_a_zipped_dump_keeps_its_indexes(load):
    encode, file = pytest.importorskip("bson").encode, io.BytesIO()
    with zipfile.ZipFile(file, "w") as archive:
        archive.writestr("shop/c.bson", encode({"v": 1}) * 2)
        index = {"key": {"v": 1}, "name": "v_1", "unique": True}
        archive.writestr("shop/c.metadata.json", json.dumps({"indexes": [index]}))
    outcome = load(file.getvalue(), "--member shop/c.bson --on-error skip", "dump.zip")
    assert outcome.rows == [{"v": 1}] and "'v_1' of the dump is created" in outcome.messages


def test_an_interrupted_import_is_repeated_despite_a_unique_index(tmp_path, monkeypatch):
    (tmp_path / "a.csv").write_text("n\n" + "\n".join(map(str, range(1100))))
    command = "import", tmp_path / "a.csv", "-d", tmp_path / "db", "-c", "c", "--auto-id"
    with velocity.open(tmp_path / "db") as db:
        db.create_collection("c").create_index("n", unique=True)
    with monkeypatch.context() as patched:
        patched.setattr("tqdm.tqdm.update", interrupt)
        assert run(*command)[0] == 130
    assert run(*command) == (0, "velocity import: existing documents replaced: 1000\n")
    assert "duplicate value" in run(*command)[1]
