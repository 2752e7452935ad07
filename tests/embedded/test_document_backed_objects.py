"""Application objects that are backed by a document: FromDocument and object_of."""

import gc
import weakref

import pytest

from velocity import Document
from velocity._core.document import FromDocument, OfDocument, object_of

FIELDS = {"name": "Ann", "home": {"city": "Ur", "at": {"x": 1}}, "tags": ["a"], "pet": None}


class Place(OfDocument):
    """Backed by the same document as its Person."""

    x = FromDocument("x", "home.at.x")


class Person(OfDocument):
    """Declares how each attribute is derived from the document."""

    name = FromDocument("name", "name", str.upper)
    city = FromDocument("city", "home.city")
    x = FromDocument("x", "home.at.x", str.upper)
    tags = FromDocument("tags", "tags")
    pet = FromDocument("pet", "pet")
    size = FromDocument("size", None, len)
    key = FromDocument("key", "_id")
    place = FromDocument("place", None, Place)
    wrong = FromDocument("wrong", "name.city")
    none = FromDocument("none", "home.none")


@pytest.fixture(params=["read", "made"])
def document(request, users):
    """Return a document read from the database, or one constructed directly."""
    users.insert("a", FIELDS)
    return users["a"] if request.param == "read" else Document("a", FIELDS)


def test_attributes_are_read_from_the_document(document):
    person = object_of(Person, document)
    assert type(person) is Person
    assert (person.name, person.city, person.x, person.pet, person.size) == (
        "ANN",
        "Ur",
        1,
        None,
        4,
    )
    assert person.tags == ["a"] and person.tags is person.tags
    assert person.key == "a" and person.place.x == 1 and person.place is person.place


def test_assigned_attribute_overrides_the_document(document):
    person = object_of(Person, document)
    person.city = "Uruk"
    assert (person.city, person.name) == ("Uruk", "ANN")
    del person.city
    assert person.city == "Ur"


@pytest.mark.parametrize("name", ["wrong", "none"])
def test_missing_path_raises_attribute_error(document, name):
    for _ in range(2):
        with pytest.raises(AttributeError, match="document 'a' has no field "):
            getattr(object_of(Person, document), name)


def test_an_object_without_a_document():
    person = Person()
    person.city = "Ur"
    assert person.city == "Ur"
    with pytest.raises(AttributeError, match="'Person' object has no attribute 'name' yet"):
        _ = person.name
    assert isinstance(Person.name, FromDocument)


def test_converter_error_is_raised_on_every_access(document):
    class Broken(OfDocument):
        size = FromDocument("size", None, lambda document: document["nothing"])

    made = object_of(Broken, document)
    for _ in range(2):
        with pytest.raises(KeyError, match="nothing"):
            _ = made.size


def test_unreferenced_objects_are_collected(document):
    person = object_of(Person, document)
    person.self = person
    assert person.city == "Ur"
    gone = weakref.ref(person)
    del person
    gc.collect()
    assert gone() is None


def test_wrong_arguments(document):
    for arguments in ((Person, {}), (Person(), document), (Person, None), (dict, document)):
        with pytest.raises(TypeError):
            object_of(*arguments)


def test_class_must_derive_from_of_document(document):
    class Stranger:
        city = FromDocument("city", "home.city")

    with pytest.raises(TypeError, match="OfDocument"):
        _ = Stranger().city
