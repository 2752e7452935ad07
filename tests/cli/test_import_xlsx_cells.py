"""A cell of an xlsx file may have any mixture of a value, an inline string and a formula."""

import io
import re
import zipfile
from itertools import product

import pytest

from support.importing import imported

openpyxl = pytest.importorskip("openpyxl")

PHONETIC = '<rPh sb="0" eb="1"><t>yomi</t></rPh><phoneticPr fontId="0"/>'
STRINGS = [
    "<t>34</t>",
    '<r><t>3</t></r><r><rPr><b/></rPr><t xml:space="preserve"> 4</t></r>',
    f"<t>3</t><r><t>4</t></r>{PHONETIC}",
    PHONETIC,
    "<t/>",
]
FORMULAS = ["", "<f>0+1</f>", '<f t="shared" si="0"/>']


def workbook(cells):
    """Return a workbook that has these attributes and children in the cells of its column v."""
    book, plain, edited = openpyxl.Workbook(), io.BytesIO(), io.BytesIO()
    book.active.append(["n", "v"])
    for number in range(len(cells)):
        book.active.append([number, -1])
    book.save(plain)
    rest = iter(cells)

    def cell(found):
        kind, children = next(rest)
        return f'<c r="{found[1]}" t="{kind}">{children}</c>'

    with zipfile.ZipFile(plain) as source, zipfile.ZipFile(edited, "w") as target:
        for name in source.namelist():
            text = source.read(name).decode()
            target.writestr(name, re.sub(r'<c r="(\w+)" t="n"><v>-1</v></c>', cell, text))
    return edited.getvalue()


def test_cells_are_read_as_openpyxl_reads_them(tmp_path):
    inline = [f"<is>{each}</is>" for each in STRINGS]
    cells = [
        ("inlineStr", formula + value + string)
        for formula, value, string in product(FORMULAS, ["", "<v/>", "<v>12</v>"], inline)
    ]
    values = [("n", "12"), ("n", " 12 "), ("n", str(2**62 + 1)), ("b", "1"), ("str", " x")]
    cells += [
        (kind, f"{formula}<v>{value}</v>{string}")
        for formula, (kind, value), string in product(FORMULAS, values, ["", *inline])
    ]
    content = workbook(cells)
    sheet = openpyxl.load_workbook(io.BytesIO(content), data_only=True).active
    expected = [cell.value or None for cell in sheet["B"][1:]]
    assert repr(imported(tmp_path, content, name="a.xlsx").column("v")) == repr(expected)


def test_the_only_content_of_a_cell_is_read_whatever_its_type(tmp_path):
    """openpyxl returns None for these."""
    cells = [("inlineStr", "<v>1</v>"), *((kind, "<is><t>1</t></is>") for kind in ("n", "s", "b"))]
    assert imported(tmp_path, workbook(cells), name="a.xlsx").column("v") == ["1"] * 4


@pytest.mark.parametrize("value, is_reported", [("", True), ("<v/>", False)])
def test_a_string_formula_without_a_value_is_reported(value, is_reported, tmp_path):
    outcome = imported(tmp_path, workbook([("str", f'<f>""</f>{value}')]), name="a.xlsx")
    assert ("has no calculated value" in outcome.messages) == is_reported
    assert outcome.documents is None if is_reported else outcome.column("v") == [None]
