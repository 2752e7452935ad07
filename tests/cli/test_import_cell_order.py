"""The position of a cell in its column changes neither the result of an import nor its doubts."""

import json
from datetime import date, datetime
from itertools import permutations

import pytest

from support.importing import file_of, imported

ID = 2**59  # a float can hold it, but prints other digits


def outcomes(folder, name, cells, options=""):
    """Import the cells in each order."""
    for order in permutations(cells):
        rows = "".join(f"x\t{cell}\n" for cell in order)
        yield order, imported(folder, f"k\t{name}\n{rows}", f"--header-row 1 {options}", "a.tsv")


@pytest.mark.parametrize("rounded", ["5.76461E+17", "5E+17", "5.76460752303423E+017", "5.7e+17"])
def test_a_rounded_id_is_reported_and_the_others_keep_their_digits(rounded, tmp_path):
    for order, outcome in outcomes(tmp_path, "post", [ID, ID + 1, rounded]):
        line = order.index(rounded) + 2
        assert f"{rounded} in line {line} appears to have been rounded" in outcome.messages
        assert {str(ID), str(ID + 1)} < set(map(str, outcome.column("post")))


@pytest.mark.parametrize("options", ["", "--id-field ean", "--types ean=string", "--no-guess"])
@pytest.mark.parametrize("other", ["479123456789", "047912345678", "1.5E+03"])
def test_a_rounded_number_is_reported_for_any_type(other, options, tmp_path):
    for _, outcome in outcomes(tmp_path, "ean", [other, "4.79123E+11"], options):
        assert "appears to have been rounded" in outcome.messages


def test_a_rounded_number_is_found_far_down(tmp_path):
    rows = "".join(f"x,{479123456789 + n}\n" for n in range(30_000))
    outcome = imported(tmp_path, f"k,ean\n{rows}x,4.79123E+11\n", "--dry-run")
    assert "4.79123E+11 in line 30002" in outcome.messages


@pytest.mark.parametrize("format", ["csv", "xlsx"])
def test_date_serials_are_reported(format, tmp_path):
    for order in permutations([1, 99999, 45351]):
        content = file_of([["dueDate"], *([cell] for cell in order)], format)
        assert "would be 2024-02-29" in imported(tmp_path, content, name=f"a.{format}").messages


def test_an_ungrouped_integer_disproves_thousands_separators(tmp_path):
    def codes(cells):
        for order in permutations(cells):
            rows = "".join(f"0,5;{cell}\n" for cell in order)
            yield imported(tmp_path, f"share;n\n{rows}").code

    assert set(codes(["1.200", "30"])) == {0}
    assert set(codes(["1.200", "30", "4500"])) == {2}


def test_an_amount_with_a_decimal_comma_casts_doubt_on_other_columns(tmp_path):
    for order in permutations(["free", '"12,50 €"']):
        rows = "".join(f"{cell},1.800\n" for cell in order)
        outcome = imported(tmp_path, f"fee,n\n{rows}", "--header-row 1 --types n=decimal")
        assert outcome.code == 2 and "is ambiguous" in outcome.messages


@pytest.mark.parametrize("name", ["a.csv", "a.json"])
def test_a_date_format_that_fits_only_later_values_is_reported(name, tmp_path):
    rows = [{"a": "01/02/24", "b": text} for text in ("soon", "later", "03/04/24")]
    table = "a,b\n" + "".join(f"{row['a']},{row['b']}\n" for row in rows)
    content = table if name == "a.csv" else json.dumps(rows)
    outcome = imported(tmp_path, content, "--date-format %d/%m/%y", name)
    assert outcome.column("a") == [date(2024, 2, 1)] * 3
    assert "fits '03/04/24' but not its first value" in outcome.messages


def test_a_time_gets_its_zone_after_any_other_value(tmp_path):
    for order in permutations(["open", "2024-02-29 12:00"]):
        content = json.dumps([{"at": text} for text in order])
        outcome = imported(tmp_path, content, "--timezone +01:00", "a.json")
        assert set(outcome.column("at")) == {
            "open",
            datetime.fromisoformat("2024-02-29 12:00+01:00"),
        }
        assert "has the type datetime or string" in outcome.messages
