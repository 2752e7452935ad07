"""The attributes of errors: in copies, on the wire and in the manual."""

import copy
import dataclasses
import errno
import pickle
import re
from pathlib import Path

import pytest

import velocity
from velocity._core import errors
from velocity.py.tools.cli.common.running import REMEDIES
from velocity.py.wire.errors import error_data, error_of
from velocity.py.wire.handshake import STOP_NOTICE, shutting_down
from velocity.py.wire.values import decoded, encoded

ROOT = Path(__file__).parents[2]
CLASSES = [each for name, each in vars(errors).items() if name.endswith("Error")]
COPIES = (
    copy.copy,
    copy.deepcopy,
    lambda error: pickle.loads(pickle.dumps(error)),
    lambda error: error_of(decoded(encoded(error_data(error)))),
)


def source_lines():
    for path in (ROOT / "velocity").rglob("*.p[xy]*"):
        if path.suffix in (".py", ".pyx", ".pxi"):
            yield from ((path, line) for line in path.read_text().splitlines())


def test_the_manual_has_a_cause_and_a_remedy_for_exactly_the_codes_in_use():
    page = (ROOT / "docs/operations/troubleshooting.md").read_text()
    rows = re.findall(r"^\| `([a-z_]+)` \| `(\w+Error)` \| \S.+ \| \S.+ \|$", page, re.MULTILINE)
    assignment = re.compile(r'\bcode(?:=| [=!]?= |: str = )"([a-z_]+)"(?: if .* else "([a-z_]+)")?')
    found = (assignment.search(line) for _, line in source_lines() if "code" in line)
    used = {code for each in found if each for code in each.groups() if code}
    assert sorted(code for code, _ in rows) == sorted(used)
    assert REMEDIES.keys() <= used
    assert {(each.code, each.__name__) for each in CLASSES} <= set(rows)


def test_the_manual_lists_the_default_codes():
    page = (ROOT / "docs/reference/errors.md").read_text()
    defaults = dict(re.findall(r"^\| `(\w+Error)` \| `([a-z_]+)` \|", page, re.MULTILINE))
    assert defaults == {each.__name__: each.code for each in CLASSES}


@pytest.mark.parametrize("kind", CLASSES)
def test_a_copy_has_the_same_attributes(kind):
    error = kind("no x", code="c", remedy="Add it", suggestions=("y",), position=0)
    assert error.args == ("operation 0: no x. Did you mean 'y'? Otherwise, add it",)
    for make in COPIES:
        made = make(make(error))
        assert (type(made), str(made), vars(made)) == (kind, str(error), vars(error))
        assert str(made.amend(position=None, suggestions=())) == "no x. Add it"
        plain = make(kind("no x"))
        assert (plain.code, plain.remedy, plain.suggestions) == (kind.code, None, ())


def test_a_storage_error_keeps_its_errno():
    error = velocity.StorageError(errno.ENOSPC, "full").amend(remedy="Free space")
    for made in (error, *(make(error) for make in COPIES)):
        assert (made.errno, made.strerror) == (errno.ENOSPC, "full. Free space")


def test_a_position_is_added_to_the_whole_message_of_a_program_s_error():
    @dataclasses.dataclass
    class FieldError(velocity.SchemaError):
        field: str

    def reject(_):
        raise error

    reworded = velocity.SchemaError("negative")
    reworded.args = ("price: negative",)
    with velocity.open(default=reject) as db:
        items = db.create_collection("items")
        for error in (FieldError("price"), velocity.SchemaError("price", 5), reworded):
            message = str(error)
            with pytest.raises(velocity.SchemaError) as caught:
                items.put_many({"a": {"price": object()}})
            assert (str(caught.value), caught.value.problem) == (f"item 0: {message}", message)


def test_a_subclass_keeps_its_own_problem():
    class ComputedError(velocity.VelocityError):
        problem = property(lambda self: "own")

    class AssignedError(velocity.VelocityError):
        def __init__(self, message):
            self.problem = "own"
            super().__init__(message)

    for error in (ComputedError("text"), AssignedError("text")):
        assert (str(error), error.problem) == ("text", "own")


def test_an_unknown_attribute_is_rejected():
    with pytest.raises(TypeError, match="remdy"):
        velocity.QueryError("x", remdy="y")


def test_a_cancelled_call_is_answered_with_the_stop_notice():
    assert encoded(error_data(shutting_down())) == STOP_NOTICE
    assert error_of(decoded(STOP_NOTICE)).code == "shutting_down"
