"""Treating a document as a dict, or printing a result, works or names the remedy."""

import operator
import pickle
from collections.abc import MutableMapping

import pytest

FIELDS = {"age": 36, "address": {"city": "Oslo"}}


@pytest.fixture
def people(db):
    people = db.create_collection("people")
    people.put("ada", FIELDS)
    return people


@pytest.mark.parametrize(
    ("name", "remedy"),
    [
        ("_id", "Use document.id"),
        ("id", "to_dict(id_field='id')"),
        ("address.city", "Use document['address']['city']"),
        ("other", "'other'"),
    ],
)
def test_a_missing_field_is_a_key_error_with_a_remedy(people, name, remedy):
    ada = people["ada"]
    with pytest.raises(KeyError) as caught:
        ada[name]
    for error in (caught.value, pickle.loads(pickle.dumps(caught.value))):
        assert remedy in str(error)
        assert type(error) is KeyError and error.args == (name,)
    assert name not in ada and ada.get(name) is None


@pytest.mark.parametrize(
    "change",
    [
        lambda document: operator.setitem(document, "age", 1),
        lambda document: operator.delitem(document, "age"),
        lambda document: operator.ior(document, {"age": 1}),
    ],
)
def test_an_assignment_names_the_remedy(people, change):
    with pytest.raises(TypeError, match=r"collection\.update\(document\.id.*to_dict\(\)"):
        change(people["ada"])


@pytest.mark.parametrize("name", ["clear", "copy", "pop", "popitem", "setdefault", "update"])
def test_a_method_of_dicts_names_the_remedy(people, name):
    ada = people["ada"]
    with pytest.raises(AttributeError, match=r"document\.to_dict\(\)"):
        getattr(ada, name)
    assert name not in dir(ada) and not isinstance(ada, MutableMapping)


def test_a_query_result_shows_its_first_documents(people):
    assert repr(people.find()) == f"<velocity.QueryResult of 1 document: [{people['ada']!r}]>"
    people.put_many((f"p{n:02}", {}) for n in range(20))
    shown = str(people.find(sort="_id", limit=15))
    assert shown.count("Document(") == 10
    assert "15 documents, more available" in shown and "list()" in shown
