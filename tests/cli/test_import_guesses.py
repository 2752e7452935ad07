"""import loses nothing by guessing, reports what it guessed, and lets options override it."""

import functools
import json
import re
import tarfile
from datetime import UTC, date, datetime

import pytest

from support.importing import file_of, imported


@pytest.fixture
def load(tmp_path):
    return functools.partial(imported, tmp_path)


def column_file(cells, separator=","):
    return f"k{separator}v\n" + "".join(f'x{separator}"{cell}"\n' for cell in cells)


KEPT = {
    "leading zeros": ["008.45", "250.5"],
    "a leading zero and a sign": ["-01.5", "2.5"],
    "a leading zero and a comma": ["01,5", "2,5"],
    "one number in two spellings": ["1.10", "3.2", "1.1"],
    "IP addresses": ["192.168.100.200", "172.217.168.110"],
    "more digits than a float": ["0.5", "12345678901234567.89"],
    "an odd integer with decimals": ["0.5", "9007199254740993.0"],
    "a long integer with separators": ["1,234.5", "12,345,678,901,234,567,890"],
    "5000 digits": ["1", "9" * 5000],
    "nanoseconds": ["2024-01-01T00:00:00.123456789Z"],
    "an invalid offset": ["2024-01-01T00:00:00+01:99"],
}


@pytest.mark.parametrize("separator", [",", ";"])
@pytest.mark.parametrize("what", KEPT)
def test_column_that_would_lose_information_is_strings(what, separator, load):
    assert load(column_file(KEPT[what], separator)).column("v") == KEPT[what]


CONVERTED = {  # the cells, the delimiter, the values and the note
    "fixed decimals": (["1.10", "2.25", "3"], ",", [1.1, 2.25, 3.0], ""),
    "negative zero": (["-0", "3"], ",", [-0.0, 3.0], ""),
    "ports": (["80,443", "22"], ",", ["80,443", "22"], "may be a list.*--decimal"),
    "padded ports": (["80,440", "8080"], ",", ["80,440", "8080"], "may be a list.*--decimal"),
    "irregular lists": (["1,2", "3,10"], "\t", ["1,2", "3,10"], "may be a list"),
    "versions": (["1.2.2019", "1.13.2020"], ",", ["1.2.2019", "1.13.2020"], "a version.*--dates"),
    "17 digits": (["0.10000000000000001", "1.000000000000000056e-01"], ",", [0.1, 0.1], ""),
    "maybe versions": (["3.9", "3.10"], ",", [3.9, 3.1], "'3.10' in line 3 loses its trailing"),
    "decimal commas": (["1,5", "2"], ";", [1.5, 2.0], "'1,5' in line 2 .* a decimal comma"),
    "thousands": (["1,250", "30"], ",", [1250, 30], "'1,250' in line 2 .* thousands separators"),
    "both marks": (["1.250,5", "2,5"], ",", [1250.5, 2.5], "thousands separators"),
    "lists": (["1,2", "3,4"], ",", ["1,2", "3,4"], "may be a list or a code.*--decimal ','"),
    "dates": (
        ["13/02/2024"],
        ",",
        [date(2024, 2, 13)],
        "order dmy because of '13/02/2024' in line 2",
    ),
    "dates with points": (["03.04.2024"], ",", [date(2024, 4, 3)], "Use --dates mdy"),
    "the month first": (
        ["03.04.2024", "03.13.2024"],
        ",",
        [date(2024, 3, 4), date(2024, 3, 13)],
        "mdy",
    ),
}


@pytest.mark.parametrize("what", CONVERTED)
def test_conversions_are_reported(what, load):
    cells, separator, values, note = CONVERTED[what]
    outcome = load(column_file(cells, separator))
    assert repr(outcome.column("v")) == repr(values)
    assert re.search(note, outcome.messages) and bool(note) == ("column" in outcome.messages)


def test_each_column_has_its_own_decimal_mark(load):
    assert load("a;b\n1,5;2.5\n1,250;1.250\n").rows == [
        {"a": 1.5, "b": 2.5},
        {"a": 1.25, "b": 1.25},
    ]
    assert load("ip,kg\n192.168.100.200,1.250\n").column("kg") == [1.25]
    lists = 'shelves,kg\n"1,2",1.250\n'
    assert load(lists, "--types shelves=string").rows == [{"shelves": "1,2", "kg": 1.25}]


def test_the_last_row_of_a_long_file_decides_the_type(load):
    outcome = load("k,v\n" + f"{'x' * 200},7\n" * 3000 + "y,007\n")
    assert set(outcome.column("v")) == {"7", "007"}
    assert outcome.messages.count("\n") == 1 and "line 3002 has '007'" in outcome.messages


AMBIGUOUS = {  # the file, a part of the error, the options that settle it, and the first document
    "lists and weights": (
        'a,kg\n"1,2",1.250\n', "--decimal", "--decimal .", {"a": "1,2", "kg": 1.25},
    ),
    "irregular lists": (
        "a;kg\n1,2;1.250\n7,10;2.500\n", "--decimal", "--types kg=string", {"a": 1.2, "kg": "1.250"},
    ),
    "coordinates": ("a;b\n59.913;1,5\n60;2,8\n", "--decimal", "--types a=int", {"a": 59913, "b": 1.5}),
    "weights": ("a;b\n1.250;1.234,5\n", "--decimal", "--decimal ,", {"a": 1250, "b": 1234.5}),
    "two orders": (
        "a,b\n03.04.2024,03.25.2024\n", "--dates", "--dates mdy", {"a": date(2024, 3, 4), "b": date(2024, 3, 25)},
    ),
    "unnamed columns": (
        "name,,\nAnn,Oslo,blue\nBob,Rome,5\nCy,Bern,7\n", "--header-row 1",
        "--header-row 1 --header n,a,b", {"n": "Ann", "a": "Oslo", "b": "blue"},
    ),
    "zeros at the end": ("a,b\n1,x\n2,y\0\0", "line 3: .*NUL", "--on-error skip", {"a": 1, "b": "x"}),
    "addresses": (
        "a;kg\n192.168.100.200;1.250\n", "--decimal", "--decimal .",
        {"a": "192.168.100.200", "kg": 1.25},
    ),
    "one column": ("tags\nred;green\nblue;tan\n", "--separator", "--separator ,", {"tags": "red;green"}),
    "a long name": (
        "list of tags\nred|tan\ntan|blue\n", "--separator", "--separator ,", {"list of tags": "red|tan"},
    ),
    "facts": (
        "Account;Main\nPeriod;March\n\nday;text;sum\n1;rent;-7\n", "--header-row 4",
        "--header-row 4", {"day": 1, "text": "rent", "sum": -7},
    ),
    "a comment": ("# Friday, by Ann\na,b\nx,y\n", "comment", "--header-row 2", {"a": "x", "b": "y"}),
    "a commented header": ("# a,b\n1,2\n", "comment", "--header-row 1 --header a,b", {"a": 1, "b": 2}),
    "times": (
        "2024-03-01T10:00:00Z,x\n", "--header", "--header a,b --types a=string",
        {"a": "2024-03-01T10:00:00Z", "b": "x"},
    ),
    "emails": ("a@x.org,Ann\nb@x.org,Bo\n", "--header", "--header a,b", {"a": "a@x.org", "b": "Ann"}),
    "codes": ("u1,Ann\nu2,Bo\n", "--header", "--header a,b", {"a": "u1", "b": "Ann"}),
    "numbers as names": ("k,200\na,5\n", "--header-row 1", "--header-row 1", {"k": "a", "200": 5}),
    "quotes as text": ('k\tv\n1\t"a\n2\tb"\n', "--quote none", "--quote none", {"k": 1, "v": '"a'}),
    "quotes as quotes": ('k\tv\n1\t"a\n2\tb"\n', "--quote", "--quote '\"'", {"k": 1, "v": "a\n2\tb"}),
    "a quote in a title": ('"A" list\nk,v\n1,2\n', "--quote", "--header-row 2", {"k": 1, "v": 2}),
    "an encoding": (b"k\n1\n\xe5\n", "line 3: .*--encoding", "--encoding cp1252", {"k": "1"}),
}  # fmt: skip


@pytest.mark.slow
@pytest.mark.parametrize("what", AMBIGUOUS)
def test_ambiguous_file_is_rejected_before_writing(what, load):
    content, error, options, first = AMBIGUOUS[what]
    outcome = load(content)
    assert (outcome.code, outcome.documents) == (2, None) and re.search(error, outcome.messages)
    assert load(content, options).rows[0] == first


ALL_DATA = {
    "a row without digits": "user,email\nadmin,\nu1,a1@x.org\nu2,b2@x.org\n",
    "words above numbers": "name,a\n,absent\nAnn,1\nBo,2\n",
    "amounts in brackets": "k,a,b\n,($2),($3)\nx,1,2\ny,3,4\n",
    "markers in brackets": "k,a,b\n,(n/a),(1.2M)\nx,1,2\ny,3,4\n",
    "a sum of zeros": "k,a,n\nx,p,0\ny,q,0\nTotal,,0\n",
    "a sum of one term": "k,a,n\nx,p,0\ny,q,9\nTotal,,9\n",
    "the next rank": "k,a,n\nx,p,1\ny,q,2\nTotal,,3\n",
    "a null in one column": 'n\n1.5\n""\n3.5\n',
    "like bzip2": "BZh9,a\nx,1\n",
    "like Parquet": "PAR1,PAR2\n1,2\n",
    "a size": "size,n\nL,\n1,2\n3,4\n",
    "a row named total": "name,unit,n\na,x,1\nb,y,2\ntotal,,9\n",
    "one sum of two": "name,unit,n,m\na,x,1,1\nb,y,2,1\ntotal,,3,5\n",
    "a total without numbers": "word,kind\ncat,n\ndog,n\nsum,\n",
    "an unnamed index": ",a\nx,foo\ny,bar\n",
    "short rows": "a,b,c\nx\ny\nz,1,2\nw,3,4\n",
    "a name as a value": "name\nname\nAnn\n",
    "years as names": "k,2020,2021\na,1950,2010\n",
    "an export": "_id,town,sold\na,Oslo,3\nb,Rome,4\ntotal,,7\n_id,town,sold\n",
}


@pytest.mark.parametrize("what", ALL_DATA)
def test_no_data_row_is_dropped(what, load):
    outcome = load(ALL_DATA[what], "--rename _id=old" if what == "an export" else "")
    assert (outcome.code, len(outcome.rows)) == (0, ALL_DATA[what].count("\n") - 1)


def test_skip_removes_a_header_that_the_option_replaces(load):
    assert load("a,b\nx,y\n", "--header a,b --skip 1").rows == [{"a": "x", "b": "y"}]


def test_stray_quotes_that_are_far_apart(load):
    content = 'k\tv\n1\t"a\n2\n' + f"3\t{'x' * 100}\n" * 3000 + '4\tb"\n'
    assert "line 2: a quoted cell spans lines" in load(content).messages


def test_a_wide_row_is_not_the_header(load):
    outcome = load("name,note\nAnn,fine\nBob,tea, coffee, juice\nJo,ok\n")
    assert outcome.code == 2 and "line 3: the row has 4 cells" in outcome.messages
    assert outcome.documents is None


REPORTED = {  # each file has the same two rows
    "a;b\n1;x\n2;y\n": "the delimiter is a semicolon",
    "a, b\n1, x\n2, y\n": "spaces after the delimiters are skipped",
    "Stock\na,b\n1,x\n2,y\n": "skipped 1 row above the header ('Stock'): line 2 is used as the",
    "a,b\n1,x\n,\n2,y\n": "line 3: skipped a row whose cells are all empty. Use --no-guess",
    "# one, two, three\n# four\na,b\n1,x\n2,y\n": "skipped 2 rows above the header",
    "a,b\n1,x\na,b\n2,y\n": "line 3: skipped a repetition of the header",
    '\ufeff"a",b\n1,x\n\ufeff"a",b\n2,y\n': "line 3: skipped a repetition of the header",
}


@pytest.mark.parametrize("content", REPORTED, ids=range(len(REPORTED)))
def test_layout_decisions_are_reported(content, load):
    outcome = load(content)
    assert outcome.rows == [{"a": 1, "b": "x"}, {"a": 2, "b": "y"}]
    assert REPORTED[content] in outcome.messages


@pytest.mark.slow
def test_doubtful_rows_are_reported(load):
    assert "line 3: the row has fewer cells" in load("a,b,c\n1,2,3\n4,5").messages
    for ragged in "a,b,c\n1,2\n3,4,5\n6,7\n", "a,b,c\n1,2\n3,4\n":
        assert "fewer cells" not in load(ragged).messages
    assert "line 2: a quoted cell spans lines" in load('a,b\n1,"x\n2,y"\n').messages
    assert "line 4 resembles a row of totals" in load(ALL_DATA["a row named total"]).messages
    assert "line 3: the row repeats the header in another" in load("a,b\n1,2\nb,a\n3,4\n").messages
    assert "the file is empty" in load("").messages
    for correct in "name,city\nBo,Rome\n", 'a,b\n"",1\n', "a,b\n3.10,250.00\n":
        assert not load(correct).messages
    assert "as do numbers in 'b'" in load("a,b\n3.10,2.10\n3.9,2.9\n").messages
    assert "apostrophe" in load("a,b\n'=1,2\n").messages


SHEET = [
    ["Harvest"], ["field", "owner", "area"], [None, None, "ha"], ["North", "Ann", 2.5],
    ["field", "owner", "area"], ["South", "Bo", 1.5], ["Total", None, 4],
]  # fmt: skip


@pytest.mark.slow
@pytest.mark.parametrize("format", ["csv", "xlsx"])
def test_layout_guesses_can_be_turned_off(format, load):
    content, name = file_of(SHEET, format), f"file.{format}"
    assert load(content, "", name).column("area") == [2.5, 1.5]
    assert load(content, "--header-row 3 --header f,o,a", name).column("f")[0] == "North"
    kept = load(content, "--no-guess --header-row 2", name)
    assert kept.column("field") == [None, "North", "field", "South", "Total"]
    assert "empty or missing" in load(content, "--header-row 9", name).messages
    wrong_sum = file_of([*SHEET[:-1], ["Total", None, 5]], format)
    assert load(wrong_sum, "", name).column("area") == [2.5, 1.5, 5]


def test_no_guess_takes_the_text_as_it_is(load):
    content = 'a;b, c\r\n\'=1,"1\r\n2"\r\n 3,4\r\n'
    outcome = load(content, "--no-guess")
    assert outcome.rows == [{"a;b": "'=1", " c": "1\r\n2"}, {"a;b": " 3", " c": "4"}]
    assert load("a,b\n1,2\n", "--no-guess --types auto,b=float").rows == [{"a": 1, "b": 2.0}]


def test_no_guess_keeps_empty_rows_and_strings(load):
    rows = load('a,b\n"",\n,\n\n"x"",""",""\n', "--no-guess").rows
    assert rows == [{"a": "", "b": None}, {"a": None, "b": None}, {"a": 'x","', "b": ""}]
    assert load("a\nx\n\ny\n", "--no-guess").column("a") == ["x", None, "y"]


def test_a_row_of_uncalculated_formulas_is_not_taken_for_an_empty_one(load):
    content = file_of([["a"], [1], ["=A2+1"], [5]], "xlsx")
    outcome = load(content, "--on-error skip", "file.xlsx")
    assert (outcome.code, outcome.column("a")) == (1, [1, 5])


def test_backslashes_that_escape_quotes(load):
    cells = [r'"say \"hi\", ok"', r"C:\dir", r'"a,\\"', '"x\n\\"y\\", \\d"', r'"\""']
    content = "k,v\n" + "".join(f"{n},{cell}\n" for n, cell in enumerate(cells))
    values = ['say "hi", ok', r"C:\dir", "a,\\", 'x\n"y", \\d', '"']
    assert load(content, ["--escape", "\\"]).column("v") == values
    for wrong in content, 'k,v\n1,x\n2,"a\\",b"\n3,y\n':
        assert "use --escape '\\'" in load(wrong).messages


def test_other_kinds_of_files_get_advice(load):
    for log in "#Software: IIS\n", "10.0.0.1 - - 200\n":
        assert "--format csv" in load(log, "", "file.log").messages
    archive = tarfile.TarInfo("a.csv").tobuf()
    assert "tar archives are not supported" in load(archive, "", "a.csv.tar").messages


def test_a_handwritten_file_with_ids_is_not_an_export(load):
    assert load("_id, n\na, 1\n", "--id-field _id").rows == [{"_id": "a", "n": 1}]


def test_other_quotes(load):
    assert load("a,b\n'x,y','it''s'\n", ["--quote", "'"]).rows == [{"a": "x,y", "b": "it's"}]


TEXTS = {"s": "1.10", "i": "007", "f": "+2", "b": "yes", "d": "03.04.2024", "t": "2024-01-01T00:00Z", "j": "[1]", "n": "-"}  # fmt: skip
TYPED = {
    "s": "1.10", "i": 7, "f": 2.0, "b": True, "d": date(2024, 3, 4),
    "t": datetime(2024, 1, 1, tzinfo=UTC), "j": [1], "n": None,
}  # fmt: skip


@pytest.mark.slow
@pytest.mark.parametrize("format", ["csv", "xlsx", "json"])
def test_types_and_nulls_apply_to_every_format(format, load):
    rows = [list(TEXTS), list(TEXTS.values())]
    content = json.dumps(TEXTS) if format == "json" else file_of(rows, format)
    options = "--types s=string,i=int,f=float,b=bool --types d=date,t=datetime,j=json --dates mdy"
    outcome = load(content, f"{options} --null -", f"file.{format}")
    assert (repr(outcome.rows), outcome.messages) == (repr([TYPED]), "")
    assert "column 's' must be a 64-bit" in load(content, "--types s=int", f"f.{format}").messages
    assert "'x'" in load(content, "--types x=int", f"file.{format}").messages


def test_only_rows_with_a_cell_of_the_wrong_type_are_skipped(load):
    outcome = load("k,v\na,1\nb,x\nc,3\nd,1.5\n", "--types v=int --on-error skip")
    assert (outcome.code, outcome.column("v")) == (1, [1, 3])
    assert "line 3: column 'v'" in outcome.messages and "line 5: column 'v'" in outcome.messages


@pytest.mark.parametrize(
    "options",
    ["--types a", "--types a=big", "--quote ab", "--quote ,", "--header-row 0", "--encoding hex"],
)
def test_invalid_options(options, load):
    outcome = load("a,b\n1,2\n", f"--separator , {options}")
    assert (outcome.code, outcome.documents, outcome.messages.count("\n")) == (2, None, 1)


@pytest.mark.parametrize(
    "options, problem",
    [
        ("--header-row 2", "--header-row has no effect on json"),
        ("--dates dmy", "--dates has no effect on json"),
        ("--types b=int", "column 'b' not found"),
    ],
)
def test_options_without_effect_are_rejected(options, problem, load):
    outcome = load('{"a": 1}', options, "file.json")
    assert (outcome.code, outcome.documents) == (2, None) and problem in outcome.messages


@pytest.mark.parametrize(
    "content",
    [
        "name,city\nAnn, Oslo\nBo,Rome\u00a0\n",
        "item,price\npen,19.90\nink,5.25\n",
        '"name","remark"\n"Ann",""\n"Bo","late"\n',
    ],
)
def test_an_ordinary_file_has_no_notes(content, load):
    assert load(content)[::2] == (0, "")


@pytest.mark.parametrize("above", ["", "Films of the year\n\n", "# all films\n"])
@pytest.mark.parametrize("cell", ["Drama|Comedy", "Drama;Comedy", '"Drama; Comedy"', "a\tb"])
def test_the_delimiter_occurs_in_the_header(above, cell, load):
    rows = "".join(f"{n},{cell}{',seen' * (n % 3 == 0)}\n" for n in range(12))
    outcome = load(f"{above}n,genres,remark\n{rows}")
    assert outcome.column("genres") == [cell.strip('"')] * 12


def test_fields_are_never_merged(load):
    outcome = load("a,a.b\n,1\n2,\n3,4\n", "--nest --on-error skip")
    assert outcome.rows == [{"a": {"b": 1}}, {"a": 2}] and "line 4: --nest" in outcome.messages
    assert "would merge" in load('{"a": 1, "a ": 2}', "--clean", "file.json").messages


def test_resuming_counts_rows(load):
    content = "k,v\n" + "".join(f"{n % 1500},x \n" for n in range(2500))
    outcome = load(content, "--id-field k --on-error skip")
    assert len(outcome.rows) == 1500 and "invalid documents skipped: 1000" in outcome.messages
    assert load(content, "--skip 2498").column("k") == [998, 999]
