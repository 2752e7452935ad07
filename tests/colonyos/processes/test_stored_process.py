"""Processes and specifications that stand for a document: like any others."""

from __future__ import annotations

import copy
import dataclasses
import itertools
import pickle
from datetime import datetime, timezone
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
    """What the database would hold of a process, but for its attributes."""
    conditions = process.spec.conditions
    gpu = dataclasses.replace(conditions.gpu, mem="1Gi")
    conditions = dataclasses.replace(conditions, cpu="5m", mem="1Mi", storage="", gpu=gpu)
    spec = dataclasses.replace(process.spec, conditions=conditions, env={})
    new = new_process(
        DATA,
        dataclasses.replace(process, processid=process.processid or "id", spec=spec, attributes=[]),
        datetime.now(timezone.utc),
    )
    return Document(new.id, new.fields)


def all_read(made):
    """The same values on an object that stands for no document."""
    values = {each.name: getattr(made, each.name) for each in dataclasses.fields(made)}
    if isinstance(made, Process):
        values["spec"] = all_read(made.spec)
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


def test_values_are_made_when_they_are_looked_at_and_then_once():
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


def test_what_is_set_is_kept():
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
def test_it_is_like_any_other_process(process, attributes, copied):
    document = document_of(process)
    check_like(lambda: stored_process(document, attributes), copied)
    other = dataclasses.replace(process, errors=[*process.errors, "one more"])
    assert stored_process(document, attributes) != other


@given(objects(Process), st.sampled_from(COPIES))
def test_so_is_a_specification(process, copied):
    document = document_of(process)
    check_like(lambda: stored_process(document).spec, copied)


def check_like(make, copied):
    plain = all_read(make())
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


def test_copies_have_no_document():
    for copied in COPIES:
        other = copied(stored())
        assert set(vars(other)) == {each.name for each in dataclasses.fields(Process)}


def test_other_names_are_attribute_errors():
    for subject in (stored(), Process(), Process.__new__(Process)):
        with pytest.raises(AttributeError, match="'Process' object has no attribute 'nothing'"):
            _ = subject.nothing
    with pytest.raises(AttributeError, match="spec"):
        _ = Process.__new__(Process).spec


def test_a_field_that_the_document_lacks_is_told_each_time():
    process = stored_process(Document("x", {"spec": "text"}))
    for _ in range(2):
        with pytest.raises(AttributeError, match="'x' has no 'state'"):
            _ = process.state
        with pytest.raises(AttributeError, match=r"'x' has no 'spec\.args'"):
            _ = process.spec.args


def test_threads_see_one_value():
    for _ in range(50):
        process = stored()
        specs = run_threads(lambda _, process=process: process.spec, 4)
        assert all(spec is specs[0] for spec in specs)
