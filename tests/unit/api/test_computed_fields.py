"""A query on a computed field raises if updates cannot recompute its stored value."""

import pytest

import velocity

pydantic = pytest.importorskip("pydantic")


class Box(pydantic.BaseModel):
    size: int = pydantic.Field(alias="Size")
    inner: list[Box] = []
    _scale: int = 2

    @pydantic.computed_field
    @property
    def twice(self) -> int:
        return self.size * self._scale


QUERIES = {
    "filter": lambda boxes, name: boxes.find({name: 2}),
    "nested": lambda boxes, name: boxes.count({f"inner.{name}": 2}),
    "sort": lambda boxes, name: boxes.find(sort=name),
    "pipeline": lambda boxes, name: boxes.aggregate([{"$sortByCount": f"${name}"}]),
    "delete": lambda boxes, name: boxes.delete_where({name: 2}),
}


@pytest.mark.parametrize("query", QUERIES.values(), ids=QUERIES)
def test_only_a_query_on_a_computed_field_raises(query):
    with velocity.open() as db:
        boxes = db.create_collection("boxes", type=Box)
        boxes.put("a", Box(Size=1, inner=[Box(Size=1)]))
        boxes.update("a", {"size": 5})
        query(boxes, "size")
        query(boxes, "Size")
        with pytest.raises(velocity.QueryError, match="twice' is a computed field"):
            query(boxes, "twice")
        assert boxes["a"].twice == 10
