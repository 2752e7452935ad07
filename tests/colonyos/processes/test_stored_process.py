"""Processes and function specs that are loaded lazily from a document behave like plain ones."""

import copy
import dataclasses
import itertools
import pickle
from datetime import UTC, datetime
from types import SimpleNamespace

import pytest
from hypothesis import given
from hypothesis import strategies as st

from support.colonyos.json_cases import objects
from support.threads import run_threads
from velocity import Document
from velocity.py.colonyos import Attribute, FunctionSpec, Process
from velocity.py.colonyos.processes.documents import new_process
from velocity.py.colonyos.processes.lazy import stored_process

DATA = SimpleNamespace(sequence=SimpleNamespace(next=itertools.count(1).__next__))


def document_of(process):
    """The document that the database would store for a process, without its attributes."""
    conditions = process.spec.conditions
    gpu = dataclasses.replace(conditions.gpu, mem="1Gi")
    conditions = dataclasses.replace(conditions, cpu="5m", mem="1Mi", storage="", gpu=gpu)
    spec = dataclasses.replace(process.spec, conditions=conditions, env={})
    new = new_process(
        DATA,
        dataclasses.replace(process, processid=process.processid or "id", spec=spec, attributes=[]),
        datetime.now(UTC),
    )
    return Document(new.id, new.fields)


def materialized(made):
    """A plain object with the same values, not backed by a document."""
    values = {each.name: getattr(made, each.name) for each in dataclasses.fields(made)}
    if isinstance(made, Process):
        values["spec"] = materialized(made.spec)
    return type(made)(**values)


FULL = Process(
    "id",
    spec=FunctionSpec(funcname="f", args=[1]),
    parents=["a"],
    input=[2],
    output=[{"b": 3}],
    errors=["e"],
)


def stored(process=FULL, attributes=()):
    return stored_process(document_of(process), list(attributes))


def test_fields_are_built_on_first_access_and_cached():
    process = stored()
    assert set(vars(process)) == set()
    assert process.spec.args == [1] and process.spec is process.spec
    assert process.spec.args is process.spec.args
    assert set(vars(process)) == {"spec"}
    assert set(vars(process.spec)) == {"args"}
    assert process.input is process.input and process.children == []
    assert (process.processid, process.state, process.output, process.errors) == (
        "id",
        0,
        [{"b": 3}],
        ["e"],
    )


def test_assigned_fields_are_kept():
    process = stored()
    process.errors = ["mine"]
    process.state = 3
    process.spec.env["a"] = "b"
    assert (process.errors, process.state, process.spec.env) == (["mine"], 3, {"a": "b"})


COPIES = [
    copy.copy,
    copy.deepcopy,
    lambda process: pickle.loads(pickle.dumps(process)),
    dataclasses.replace,
    lambda made: type(made).from_dict(made.to_dict()),
    lambda made: type(made).from_json(made.to_json()),
]


@given(objects(Process), st.lists(objects(Attribute), max_size=2), st.sampled_from(COPIES))
@pytest.mark.slow
def test_lazy_process_behaves_like_plain_process(process, attributes, copied):
    document = document_of(process)
    check_behaves_like_plain(lambda: stored_process(document, attributes), copied)
    other = dataclasses.replace(process, errors=[*process.errors, "one more"])
    assert stored_process(document, attributes) != other


@given(objects(Process), st.sampled_from(COPIES))
def test_lazy_spec_behaves_like_plain_spec(process, copied):
    document = document_of(process)
    check_behaves_like_plain(lambda: stored_process(document).spec, copied)


def check_behaves_like_plain(make, copied):
    plain = materialized(make())
    for act in (repr, dataclasses.asdict, type(plain).to_dict, type(plain).to_json, copied):
        assert act(make()) == act(plain)
    assert make() == plain == make()
    assert not make() != plain


@pytest.mark.parametrize("copied", COPIES[1:3])
def test_copies_share_nothing(copied):
    process = stored()
    other = copied(process)
    other.spec.args.append(9)
    other.input.append(9)
    assert (process.spec.args, process.input) == ([1], [2])


def test_copies_are_fully_materialized():
    for copied in COPIES:
        other = copied(stored())
        assert set(vars(other)) == {each.name for each in dataclasses.fields(Process)}


def test_unknown_attribute_raises_attribute_error():
    for subject in (stored(), Process(), Process.__new__(Process)):
        with pytest.raises(AttributeError, match="'Process' object has no attribute 'nothing'"):
            _ = subject.nothing
    with pytest.raises(AttributeError, match="spec"):
        _ = Process.__new__(Process).spec


def test_field_missing_from_document_raises_on_every_access():
    process = stored_process(Document("x", {"spec": "text"}))
    for _ in range(2):
        with pytest.raises(AttributeError, match="'x' has no field 'state'"):
            _ = process.state
        with pytest.raises(AttributeError, match=r"'x' has no field 'spec\.args'"):
            _ = process.spec.args


def test_concurrent_first_access_returns_same_object():
    for _ in range(50):
        process = stored()
        specs = run_threads(lambda _, process=process: process.spec, 4)
        assert all(spec is specs[0] for spec in specs)
