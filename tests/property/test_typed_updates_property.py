"""A typed update succeeds exactly if the same untyped update leaves a readable, declared result."""

import dataclasses
import itertools
from typing import Annotated, Any, TypedDict

import pytest

import velocity
from velocity import QueryError, SchemaError

pydantic = pytest.importorskip("pydantic")
msgspec = pytest.importorskip("msgspec")


@dataclasses.dataclass
class Point:
    x: int
    y: int = 0


class Range(pydantic.BaseModel, extra="forbid"):
    x: int = 0
    y: int = 1

    @pydantic.model_validator(mode="after")
    def ordered(self):
        assert self.x <= self.y
        return self


class Open(pydantic.BaseModel, extra="allow"):
    __pydantic_extra__: dict[str, int]
    x: int = 0


Natural = Annotated[int, pydantic.Field(ge=0), msgspec.Meta(ge=0)]
Single = Annotated[
    list[int], pydantic.Field(min_length=1, max_length=1), msgspec.Meta(max_length=1)
]
FIELDS = [
    *((hint, 1) for hint in (int, float, int | None, int | str, Natural, Natural | None, Any)),
    *((hint, [1]) for hint in (list[int], list[Natural], set[int], tuple[int], Single)),
    *((hint, {"x": 1}) for hint in (Point, Point | None, Point | int, dict[str, Natural])),
    (Range, {"x": 1}),
    (Open, {"x": 1}),
    (list[Point], [{"x": 1}]),
    (dict[str, Point], {"x": {"x": 1}}),
    (dict[str, Any], {"x": 1}),
    (pydantic.StrictBool, True),
]
MODELS = {
    "dataclass": lambda hint: dataclasses.make_dataclass("M", [("v", hint)]),
    "typeddict": lambda hint: TypedDict("M", {"v": hint}, total=False),  # noqa: UP013
    "struct": lambda hint: msgspec.defstruct("M", [("v", hint, None)], forbid_unknown_fields=True),
    "pydantic": lambda hint: pydantic.create_model("M", v=(hint, None)),
    "strict": lambda hint: pydantic.create_model("M", v=(hint, ...), __config__={"strict": True}),
}
UPDATES = [
    {operator: {path: value}}
    for operator in "$set $unset $inc $mul $min $push $pull $pop $rename".split()
    for path in "v w v.x v.y v.z v.z.y v.0 v.2 v.$[] v.$[].x".split()
    for value in (None, 1, -2, 0.5, 2.0, 2**62, "w", [], [None], {"y": 1})
]


def is_readable(typed, id):
    try:
        return typed.get(id) is not None
    except SchemaError:
        return False


@pytest.mark.slow
@pytest.mark.parametrize("kind", MODELS)
def test_no_update_makes_a_document_unreadable(kind):
    with velocity.open() as db:
        plain = db.create_collection("c")
        for (hint, value), is_set in itertools.product(FIELDS, (True, False)):
            typed, fields = (
                db.collection("c", type=MODELS[kind](hint)),
                {"v": value} if is_set else {},
            )
            plain.put("a", fields)
            for update in UPDATES if is_readable(typed, "a") else ():
                plain.put("a", fields)
                try:
                    typed.update("a", update)
                except QueryError:
                    continue
                except SchemaError as error:
                    assert plain["a"].to_dict() == fields
                    plain.update("a", update)
                    is_undeclared = "does not declare" in str(error)
                    assert is_undeclared or not is_readable(typed, "a"), (hint, update)
                else:
                    assert is_readable(typed, "a"), (hint, update)
