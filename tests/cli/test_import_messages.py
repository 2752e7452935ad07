"""Messages name an option as a flag in a command, and as a keyword argument in Python."""

import shlex

import pytest

import velocity
from support.importing import imported
from velocity import SchemaError


def in_python(folder, content, **options):
    """Return the report or the error of import_file."""
    (folder / "a.csv").write_text(content, encoding="utf-8")
    with velocity.open() as db:
        try:
            return str(db.create_collection("t").import_file(folder / "a.csv", **options))
        except SchemaError as error:
            return str(error)


@pytest.mark.parametrize(
    "content, flag, keyword",
    [
        ("k,n\na,1\nb,2\nc,n/a\n", "Use --null n/a to", "Use null=['n/a'] to"),
        ("k,n\na,1\nb,2\nc,--\n", "Use --null=-- to", "Use null=['--'] to"),
        ("k,n\na,1\nb,2\nc,n.a.\n", "Use --null n.a. to", "Use null=['n.a.'] to"),
        ("k,n\na,1\nb,2\nc,or\n", "Use --null or to", "Use null=['or'] to"),
        ("k;n\na;1,250\n", "--decimal ',' or --decimal '.',", "decimal=',' or decimal='.',"),
        ("1,2\n3,4\n", "as --header id,name,age.", "as header=['id', 'name', 'age']."),
        ("1,2\n3,4\n", "use --header-row 1", "use header_row=1"),
        ("k,n\na,1\n,\nb,2\n", "Use --no-guess to", "Use no_guess=True to"),
        ("k,n\na,1\nb\n", "use --skip-footer if it", "use skip_footer= if it"),
        ('k,n\na,"x\\"y"\n', "use --escape '\\'", "use escape='\\\\'"),
        ("k,$n\na,1\n", "Use --rename '$n=n'", "Use rename={'$n': 'n'}"),
        ("k,on\na,31/12/24\n", "--date-format on=%d/%m/%y", "date_format={'on': '%d/%m/%y'}"),
    ],
)
def test_an_option_is_spelled_for_its_caller(content, flag, keyword, tmp_path):
    assert keyword in in_python(tmp_path, content, auto_id=True)
    assert flag in imported(tmp_path, content).messages


@pytest.mark.parametrize("text", ["run --clean now", "x --types a=int", "it's --skip 3.", "a=b {}"])
def test_the_text_of_a_file_is_never_rewritten(text, tmp_path):
    as_cell, as_name = f"k,n\na,1\nb,2\nc,{text}\n", f"k,{text}\na,(1)\nb,2\n"
    assert f"line 4 has {text!r}" in in_python(tmp_path, as_cell, id_field="k")
    assert f"got {text!r}" in in_python(tmp_path, as_cell, id_field="k", types={"n": "int"})
    report = in_python(tmp_path, as_name, id_field="k")
    assert f"column {text!r}: " in report
    assert f"types={{{text!r}: 'string'}}" in report
    flag = f"--types {shlex.quote(f'{text}=string')}"
    assert flag in imported(tmp_path, as_name, "--id-field k").messages


def test_export_warnings_keep_the_name_of_a_field(tmp_path):
    with velocity.open() as db, pytest.warns(velocity.UsageWarning) as caught:
        rows = db.create_collection("rows")
        rows["a"] = {"run --clean now": "12"}
        rows.export_file(tmp_path / "a.csv")
    assert "types={'NAME': 'string'}: field 'run --clean now'" in str(caught[0].message)
