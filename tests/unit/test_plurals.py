"""Counts agree with their nouns."""

import pytest

import velocity
from velocity._core.plurals import counted


@pytest.mark.parametrize(
    ("singular", "plural"),
    [
        ("dead job", "dead jobs"),
        ("write", "writes"),
        ("entry", "entries"),
        ("crash", "crashes"),
        ("process", "processes"),
        ("index", "indexes"),
    ],
)
def test_only_one_is_singular(singular, plural):
    texts = [counted(count, plural) for count in (0, 1, 1001)]
    assert texts == [f"0 {plural}", f"1 {singular}", f"1,001 {plural}"]


def test_irregular_singular():
    assert counted(1, "fields contain", "field contains") == "1 field contains"


def test_one_document_in_a_notebook():
    with velocity.open() as db:
        users = db.create_collection("users")
        users.put("ada", {})
        assert repr(users.find({})).startswith("<velocity.QueryResult of 1 document:")
        assert " 1 document<" in users._repr_html_()
