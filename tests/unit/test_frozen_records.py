"""The public records that defer the import of `dataclasses` behave like frozen dataclasses."""

import copy
import dataclasses
import inspect
import pickle

import pytest

from velocity import Config
from velocity.backend import METHODS, Capabilities

each_record = pytest.mark.parametrize(
    ("record", "flag"),
    [(Config(), "tracing"), (Capabilities(), "native_types"), (METHODS["get"], "atomic")],
)


@each_record
def test_the_functions_of_dataclasses_accept_it(record, flag):
    assert dataclasses.is_dataclass(record) and dataclasses.is_dataclass(type(record))
    changed = dataclasses.replace(record, **{flag: True})
    assert type(changed) is type(record) and changed != record
    assert dataclasses.asdict(changed) == {**vars(record), flag: True}
    assert tuple(field.name for field in dataclasses.fields(record)) == record.__match_args__
    assert f"{flag}=True" in repr(changed)


@each_record
def test_copies_are_equal(record, flag):
    assert {copy.deepcopy(record), pickle.loads(pickle.dumps(record))} == {record}


@each_record
def test_it_is_frozen(record, flag):
    for name in (flag, "other"):
        with pytest.raises(dataclasses.FrozenInstanceError):
            setattr(record, name, True)
        with pytest.raises(dataclasses.FrozenInstanceError):
            delattr(record, name)


def test_a_dataclass_can_inherit_the_fields():
    @dataclasses.dataclass(frozen=True)
    class Extended(Capabilities):
        regions: int = 1

    expected = {**dataclasses.asdict(Capabilities(False)), "regions": 2}
    assert dataclasses.asdict(Extended(False, regions=2)) == expected
    inherited = list(inspect.signature(Extended).parameters.values())[:-1]
    assert inherited == list(inspect.signature(Capabilities).parameters.values())
