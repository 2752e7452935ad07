"""Unsupported values, their error messages, and Python code that interferes with encoding."""

import collections.abc
import re
from datetime import datetime, timedelta, timezone, tzinfo

import pytest

from velocity._core.codec import Codec
from velocity._core.errors import SchemaError


@pytest.fixture
def codec():
    return Codec()


def error_message(codec, fields):
    with pytest.raises(SchemaError) as caught:
        codec.encode(fields)
    assert codec.decode(codec.encode({"still": "works"})) == {"still": "works"}
    return str(caught.value)


@pytest.mark.parametrize(
    ("fields", "path"),
    [
        ({"a": {1}}, "a"),
        ({"address": {"tags": [1, 2, 3, {1}]}}, "address.tags[3]"),
        ({"a": [[0], [1, ({"b": {2}},)]]}, "a[1][1][0].b"),
        ({"a": 1, "": {"": {3}}}, "''.''"),
    ],
)
def test_error_reports_the_path_of_the_value(codec, fields, path):
    text = error_message(codec, fields)
    assert text.startswith(f"{path}: unsupported type set")
    assert "Convert it, or pass default= to velocity.open()" in text


@pytest.mark.parametrize(
    "value",
    [
        object(),
        1j,
        bytearray(b"x"),
        memoryview(b"x"),
        len,
        range(3),
        iter([]),
        int,
    ],
)
def test_unsupported_types_are_rejected(codec, value):
    assert re.search(
        rf"unsupported type (\w+\.)?{type(value).__name__}\. ", error_message(codec, {"v": value})
    )


@pytest.mark.parametrize("value", [2**63, -(2**63) - 1, 10**400])
def test_ints_of_more_than_64_bits(codec, value):
    assert "v: integers must be between -2**63 and 2**63-1" in error_message(codec, {"v": value})


@pytest.mark.parametrize("text", ["\ud800", "a" * 100 + "\udfff", "\ud83d\ude00"])
def test_lone_surrogates(codec, text):
    assert "lone surrogate" in error_message(codec, {"v": text})
    assert "lone surrogate" in error_message(codec, {"a": {text: 1}})


def test_a_datetime_without_an_offset_is_naive(codec):
    class Nowhere(tzinfo):
        def utcoffset(self, when):
            return None

    body = codec.encode({"v": datetime(2020, 1, 1, tzinfo=Nowhere())})
    assert codec.decode(body)["v"].tzinfo is None


def test_field_names_must_be_strings(codec):
    assert error_message(codec, {1: 2}) == "field names must be strings, got int"
    assert (
        error_message(codec, {"a": [{b"x": 2}]}) == "a[0]: field names must be strings, got bytes"
    )


@pytest.mark.parametrize("fields", [None, 5, "text", [("a", 1)], object()])
def test_document_must_be_a_mapping(codec, fields):
    assert "must be a dict or another Mapping" in error_message(codec, fields)


def test_nested_too_deep(codec):
    value = 7
    for _ in range(129):
        value = [value]
    assert "nested at most 128 levels deep" in error_message(codec, {"v": value})


def test_circular_reference_is_rejected(codec):
    circle = {}
    circle["me"] = [circle, circle]
    text = error_message(codec, circle)
    assert text.startswith("me[0].me[0].me")
    assert "Check for a circular reference" in text


@pytest.mark.parametrize(
    "value",
    [
        b"x" * ((16 << 20) - 6),
        "x" * (16 << 20),
        "é" * (8 << 20),
        ["x" * 1000] * 17_000,
        [[["x" * 1000] * 170] * 100],
        b"x" * (40 << 20),
    ],
    ids=["one byte more", "ascii", "text", "list", "nested", "far more"],
)
def test_over_sixteen_mebibytes(codec, value):
    assert "at most 16777216 bytes" in error_message(codec, {"v": value})


class Evil(tzinfo):
    """A time zone whose code runs during encoding."""

    def __init__(self, act):
        self.act = act

    def utcoffset(self, when):
        self.act()
        return timedelta(0)


def evil(act):
    return datetime(2020, 1, 1, tzinfo=Evil(act))


def test_a_dict_changed_while_it_is_encoded(codec):
    fields = {"a": ["x" * 10]}
    fields["t"] = evil(fields.clear)
    fields["z"] = ["y" * 10]
    assert "modified while it was being stored" in error_message(codec, fields)

    grown = {"a": 1}
    grown["t"] = evil(lambda: grown.update((f"n{i}", i) for i in range(100)))
    assert "modified" in error_message(codec, grown)

    moved = {"a": [1]}
    moved["t"] = evil(lambda: moved.update(a=moved.pop("a")))  # "a" is visited twice
    moved["z"] = 1
    assert "modified" in error_message(codec, moved)

    def refill():  # iteration continues at the third field, which is "a" again
        again.clear()
        again.update(x=1, y=1, a=1)

    again = {"a": 1, "t": evil(refill), "z": 1}
    assert "modified" in error_message(codec, again)

    swapped = {"a": 1, "z": 1}
    swapped["t"] = evil(lambda: swapped.update(q=swapped.pop("a")))
    assert "modified" in error_message(codec, swapped)


def test_a_list_changed_while_it_is_encoded(codec):
    for act in (list.clear, lambda items: items.append(1), lambda items: items.pop()):
        items = ["a" * 10, None, "b" * 10]
        items[1] = evil(lambda act=act, items=items: act(items))
        assert "modified while it was being stored" in error_message(codec, {"v": items})


class Odd(collections.abc.Mapping):
    """A mapping with arbitrary keys, including duplicates, and one value or callback."""

    def __init__(self, names, value=1):
        self.names, self.value = names, value

    def __iter__(self):
        return iter(self.names)

    def __len__(self):
        return len(self.names)

    def __getitem__(self, name):
        return self.value() if callable(self.value) else self.value


def test_mapping_with_a_duplicate_key(codec):
    body = codec.encode(Odd(["a", "b", "a"]))
    codec.validate(body)
    assert codec.decode(body) == {"a": 1, "b": 1}


def test_mapping_that_modifies_its_parent_dict(codec):
    fields = {"a": 1}
    fields["m"] = Odd(["x"], fields.clear)
    fields["z"] = 1
    assert "modified while it was being stored" in error_message(codec, fields)


def test_errors_from_user_code_propagate(codec):
    def fail():
        raise ZeroDivisionError("mine")

    for fields in (Odd(["a"], fail), {"a": {"b": Odd(["a"], fail)}}, {"t": evil(fail)}):
        with pytest.raises(ZeroDivisionError, match="mine"):
            codec.encode(fields)
    for fields in (Odd([1]), {"a": Odd(["x", None])}):
        assert "field names must be strings" in error_message(codec, fields)


def test_datetime_with_a_custom_tzinfo(codec):
    early = datetime(2020, 1, 1, 2, tzinfo=timezone(timedelta(hours=2)))
    assert codec.decode(codec.encode({"t": evil(lambda: None)}))["t"] == early
