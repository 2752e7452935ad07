"""Invalid JSON and invalid values raise SchemaError, which names the type and the field."""

import json
import math
import re
from datetime import datetime
from enum import IntEnum

import pytest

from support.colonyos.json_cases import FIELDS, TYPES, attribute_of, fields_of
from velocity import SchemaError
from velocity.py.colonyos import GPU, Conditions, FunctionSpec, Location, Process, WorkflowSpec

BY_NAME = {each.__name__: each for each in TYPES}
WRONG = {  # by kind: values that are valid JSON but invalid for the field
    "s": [1, True, ["x"], {}], "i": ["1", 1.0, True, [1], {}], "f": ["1.5", True, [1.5]],
    "b": [1, 0, "true", []], "l": [{}, "x", 1], "d": [[], "x", 1], "*": [{}, "x", 1, [[]]],
    "%": [[], "x", 1, {"k": []}], "t": [1, "", "2026-11-24", "0001-01-01T00:00:00", True, []],
}  # fmt: skip


def wrong_values(kind):
    if kind in BY_NAME:
        return [[], "x", 1, True]
    return WRONG.get(kind[0], [])


@pytest.mark.parametrize("name", FIELDS)
def test_wrong_type_error_names_the_field(name):
    for key, kind, _ in fields_of(name):
        for value in wrong_values(kind):
            named = re.escape(f"{name}.{key}")
            with pytest.raises(SchemaError, match=named):
                BY_NAME[name].from_dict({key: value})
            with pytest.raises(SchemaError, match=named):
                BY_NAME[name].from_json(json.dumps({key: value}))
            made = BY_NAME[name]()
            setattr(made, attribute_of(key), value)
            with pytest.raises(SchemaError, match=named):
                made.to_dict()
            if value is not True and not (
                kind == "b" and value in (0, 1)
            ):  # to_json treats booleans and numbers as interchangeable
                with pytest.raises(SchemaError, match=named):
                    made.to_json()


@pytest.mark.parametrize("text", ["", "{", "[]", "1", "null", '"x"', "{} {}", "{'a': 1}", '{"a": NaN}',
                                  b"\xff{}", '{"size": 1e999}', '{"a":' * 100_000])  # fmt: skip
def test_from_json_rejects_anything_but_a_json_object(text):
    with pytest.raises(
        SchemaError, match="^(invalid JSON for File: |the data for File must be a dict)"
    ):
        BY_NAME["File"].from_json(text)


@pytest.mark.parametrize("value", [None, [], "{}", 1, Process()])
def test_from_dict_requires_a_dict(value):
    with pytest.raises(SchemaError, match="^the data for Process must be a dict"):
        Process.from_dict(value)


@pytest.mark.parametrize("value", [None, 1, {}])
def test_from_json_requires_a_string(value):
    with pytest.raises(SchemaError, match="^invalid JSON for Process: "):
        Process.from_json(value)


@pytest.mark.parametrize("name", ["conditions", "fs"])
@pytest.mark.parametrize("value", [GPU(), Conditions, {}, "x"])
def test_serializing_rejects_nested_object_of_wrong_type(name, value):
    spec = FunctionSpec(**{name: value})
    for write in (spec.to_dict, spec.to_json):
        with pytest.raises(SchemaError, match=f"FunctionSpec.{name}"):
            write()
    with pytest.raises(SchemaError, match="WorkflowSpec.functionspecs"):
        WorkflowSpec(functionspecs=[value]).to_json()


class Opaque:
    """A type that cannot be serialized."""


CYCLE: list = []
CYCLE.append(CYCLE)


@pytest.mark.parametrize("value, path", [
    (math.nan, ""), (math.inf, ""), (b"x", ""), ({1}, ""), (Opaque(), ""), (datetime(2026, 1, 1), ""),
    ({"a": [1, {"b": b"x"}]}, ".a[1].b"), ([math.nan], "[0]"), ({1: 2}, ""), ({"a": {None: 1}}, ".a"),
    ([0] * 20 + [{1: 1}], "[20]"), ([0] * 20 + [math.inf], "[20]"), ({str(k): {2: 1} for k in range(20)}, ".0"),
])  # fmt: skip
def test_unserializable_value_error_gives_its_path(value, path):
    for field, given, at in (
        ("args", [value], f"args[0]{path}"),
        ("kwargs", {"k": value}, f"kwargs.k{path}"),
    ):
        spec = FunctionSpec(**{field: given})
        for write in (spec.to_dict, spec.to_json):
            with pytest.raises(SchemaError, match=re.escape(f"FunctionSpec.{at} must be ")):
                write()
        with pytest.raises(SchemaError, match=re.escape(f"FunctionSpec.{at} must be ")):
            FunctionSpec.from_dict({field: given})


def test_cyclic_values_and_huge_integers_are_rejected():
    with pytest.raises(SchemaError, match="Process.in is nested too deeply"):
        Process(input=[CYCLE]).to_json()
    with pytest.raises(SchemaError, match="Process: .*digits"):  # Python's int-to-str limit
        Process(input=[10**5000]).to_json()


@pytest.mark.parametrize("value", [math.nan, math.inf, 10**400])
def test_floats_must_be_finite(value):
    for act in (
        lambda: Location.from_dict({"long": value}),
        Location(long=value).to_json,
        Location(long=value).to_dict,
    ):
        with pytest.raises(SchemaError, match="Location.long"):
            act()


@pytest.mark.parametrize("text", [
    "2026-02-30T00:00:00Z", "2026-13-01T00:00:00Z", "2026-01-01T24:00:00Z", "2026-01-01T00:00:60Z",
    "2026-01-01T00:00:00", "2026-01-01 00:00:00Z", "2026-01-01T00:00:00.Z", "2026-01-01T00:00:00.1234567890Z",
    "2026-01-01T00:00:00+24:00", "2026-01-01T00:00:00+00:60", "2026-01-01T00:00:00+0000", "20260101T000000Z",
    "9999-12-31T23:59:59-00:01", "2026-01-01T00:00:00Z ", "٢٠٢٦-01-01T00:00:00Z", "2026-W01-1T00:00:00Z",
])  # fmt: skip
def test_invalid_timestamps_are_rejected(text):
    with pytest.raises(SchemaError, match="Process.endtime"):
        Process.from_dict({"endtime": text})


@pytest.mark.parametrize("value", [datetime(2026, 1, 1), "2026-01-01T00:00:00Z", 0])
def test_serializing_requires_aware_datetimes(value):
    process = Process(endtime=value)
    for write in (process.to_dict, process.to_json):
        with pytest.raises(SchemaError, match="Process.endtime"):
            write()


def test_subclasses_of_int_and_str_serialize_as_base_type():
    class State(IntEnum):
        """An application's own enum of states."""

        DONE = 2

    class Name(str):
        """An application's own str subclass."""

    process = Process(
        Name("id"), state=State.DONE, input=[State.DONE, Name("x"), {Name("k"): True}]
    )
    for read in (
        Process.from_json(process.to_json()),
        Process.from_dict(json.loads(json.dumps(process.to_dict()))),
    ):
        assert read == Process("id", state=2, input=[2, "x", {"k": True}])
