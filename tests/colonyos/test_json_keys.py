"""The letter case of JSON keys. The expected values are those of Go's encoding/json."""

import dataclasses
import json

import pytest
from hypothesis import given, settings
from hypothesis import strategies as st

from support.colonyos.json_cases import TYPES, attribute_of, objects
from velocity import SchemaError
from velocity.py.colonyos import FunctionSpec


def swapped(value, written):
    """Swap the case of the keys in `written` that belong to the fields of `value`."""
    if written and dataclasses.is_dataclass(value):
        return {
            key.swapcase(): swapped(getattr(value, attribute_of(key)), each)
            for key, each in written.items()
        }
    if isinstance(written, dict):
        return {key: swapped(value[key], each) for key, each in written.items()}
    return list(map(swapped, value, written)) if isinstance(written, list) else written


@pytest.mark.parametrize("cls", TYPES)
@settings(max_examples=5)
@given(data=st.data())
def test_every_field_is_read_in_any_case(cls, data):
    value = data.draw(objects(cls))
    written = swapped(value, value.to_dict())
    assert cls.from_dict(written) == cls.from_json(json.dumps(written)) == value


@pytest.mark.parametrize(
    ("sent", "meant"),
    [
        ({"Env": {"A": "1", "a": "2"}}, {"env": {"A": "1", "a": "2"}}),
        ({"\N{KELVIN SIGN}warg\u017f": {"Label": 1}}, {"kwargs": {"Label": 1}}),
        ({"pr\u0130ority": 1, "pr\u0131ority": 1, "func_name": "f"}, {}),
        ({"conditions": {"proceßes": 1}}, {}),
        ({"label": "a", "Label": "b"}, {"label": "b"}),
        ({"Label": "b", "label": ""}, {}),
        ({"Label": "b", "label": None}, {"label": "b"}),
        ({"args": [1, 2], "Args": [3]}, {"args": [3]}),
        ({"args": [1], "Args": None, "env": {"a": "1"}, "Env": None}, {}),
        ({"kwargs": {"a": {"x": 1}, "b": 1}, "Kwargs": {"a": {}}}, {"kwargs": {"a": {}, "b": 1}}),
        ({"Fs": {"mount": "m"}, "fs": None}, {"fs": {"mount": "m"}}),
        (
            {"conditions": {"gpu": {"name": "n"}}, "Conditions": {"gpu": {"Count": 1}}},
            {"conditions": {"gpu": {"name": "n", "count": 1}}},
        ),
    ],
)
def test_folding_and_several_spellings(sent, meant):
    text = json.dumps(sent)
    assert FunctionSpec.from_dict(sent) == FunctionSpec.from_dict(meant)
    assert json.dumps(sent) == text


def test_an_error_names_the_declared_key():
    with pytest.raises(SchemaError, match=r"Conditions\.executornames must be a list, got str"):
        FunctionSpec.from_dict({1: "ignored", "Conditions": {"executorNames": "e"}})
