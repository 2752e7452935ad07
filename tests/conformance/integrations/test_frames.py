"""DataFrames hold any documents, and put_arrow loses no row silently."""

import pickle
from dataclasses import dataclass

import pytest

import velocity

pa = pytest.importorskip("pyarrow")
pd = pytest.importorskip("pandas")


@dataclass
class Part:
    n: int


@pytest.mark.parametrize(
    "values",
    [
        [12.5, "", 3, None],
        [[1], [1, "a"]],
        [{"a": 1}, b"x"],
        [2**53 + 1, 0.5],
        [1.5, True],
        [[{"id": 2**53 + 1}], [{}]],
    ],
)
def test_mixed_values_give_a_column_of_objects(db, values):
    items = db.create_collection("items")
    items.add_many([{"v": value, "n": n} for n, value in enumerate(values)])
    frame = items.to_pandas(["v", "n"]).sort_values("n")
    assert list(frame) == ["_id", "v", "n"] and frame["n"].dtype == "int64"
    assert repr(frame["v"].tolist()) == repr(values)


def test_a_missing_value_does_not_round_long_integers(db):
    items = db.create_collection("items")
    items.put_many({"a": {"long": -(2**62) - 1, "short": 1}, "b": {}})
    frame = items.to_pandas().sort_values("_id")
    assert frame["long"].tolist() == [-(2**62) - 1, pd.NA] and frame["short"].dtype == "float64"


@pytest.mark.slow
def test_nested_values_have_the_same_types_in_all_rows_of_a_long_frame(db):
    def document(n):
        def unless(row, value):
            return None if n == row else value

        return {
            "whole": [n] * (n % 3),
            "ints": [n, unless(5, n)],
            "flags": [[unless(17_000, True)], []],
            "object": unless(0, {"n": n, "inner": {"m": unless(33_000, n)}}),
            "lines": [{"n": unless(20_000, n), "tags": [n]}] * (1 + n % 2),
        }

    items = db.create_collection("items")
    items.put_many({f"{n:05}": document(n) for n in range(33_001)})
    frame = items.to_pandas().set_index("_id").sort_index()
    expected = items.to_arrow().to_pandas().set_index("_id").sort_index()
    assert frame.dtypes.equals(expected.dtypes)
    for name in expected:
        assert list(map(repr, frame[name])) == list(map(repr, expected[name])), name


def test_a_result_keeps_its_order_and_projection(db):
    items = db.create_collection("items")
    items.put_many({str(n): {"n": n, "other": 0} for n in range(300)})
    found = items.find({}, sort="-n", limit=250, fields=["n"])
    expected = [{"_id": str(n), "n": n} for n in range(299, 49, -1)]
    assert found.to_pandas().to_dict("records") == expected
    assert pickle.loads(pickle.dumps(found)).to_pandas().equals(found.to_pandas())
    assert items.find({"n": -1}).to_pandas().shape == (0, 1)
    typed = db.collection("items", Part).find({}, sort="-n", limit=2)
    assert typed.to_pandas()["n"].tolist() == [299, 298]


def test_generated_ids_follow_the_rows(db):
    items = db.create_collection("items", type=Part)
    for _ in range(2):
        assert items.put_arrow(pd.DataFrame({"n": [3, 1, 1]}), auto_id=True) == 3
    assert [each.n for each in items.scan()] == [3, 1, 1] * 2
    with pytest.raises(velocity.SchemaError, match="auto_id=True"):
        items.put_arrow(pa.table({"n": [1]}))
    with pytest.raises(velocity.SchemaError, match="cannot be combined"):
        items.put_arrow(pa.table({"n": [1]}), "n", auto_id=True)


@pytest.mark.needs("synchronous_api")
@pytest.mark.parametrize("type", [None, Part])
def test_a_repeated_id_is_an_invalid_row(db, type):
    items = db.create_collection("items", type=type)
    table = pa.table({"_id": ["b", "a", "a", "b"], "n": [1, 2, 3, 4]})
    with pytest.raises(velocity.SchemaError, match="row 3, an earlier row has the same id 'a'"):
        items.put_arrow(table)
    assert not len(items)


@pytest.mark.parametrize("stored", [0, 1, 9000])
@pytest.mark.parametrize("repeated", [0, 4095, 4096, 8999])
def test_an_id_of_an_earlier_batch_is_recognized(stored, repeated):
    with velocity.open() as db:
        items = db.create_collection("items")
        items.put_many({str(n): {} for n in range(9000 - stored, 9000)})
        table = pa.table({"_id": [*range(9000), repeated], "n": range(9001)})
        with pytest.raises(velocity.SchemaError, match=f"row 9001, .* same id '{repeated}'"):
            items.put_arrow(table.to_reader(max_chunksize=9000))
        assert items[str(repeated)]["n"] == repeated
        assert items.put_arrow(table[:9000]) == 9000


def test_another_write_between_two_batches_is_not_a_repeated_id():
    def batches():
        yield pa.record_batch({"_id": ["a"]})
        items.put("b", {"n": 1})
        yield pa.record_batch({"_id": ["c"]})
        yield pa.record_batch({"_id": ["b"]})

    with velocity.open() as db:
        items = db.create_collection("items")
        schema = pa.schema({"_id": pa.string()})
        assert items.put_arrow(pa.RecordBatchReader.from_batches(schema, batches())) == 3
        assert items["b"].fields == {}


def test_other_ids_do_not_hide_a_column(db):
    items = db.create_collection("items")
    table = pa.table({"_id": ["a", "b"], "sku": ["a", "c"]})
    for row, options in (1, {"auto_id": True}), (2, {"id_field": "sku"}):
        with pytest.raises(velocity.SchemaError, match=f"row {row}, the column '_id' must have"):
            items.put_arrow(table, **options)
    assert not len(items)
    assert items.put_arrow(table.slice(0, 1), id_field="sku") == 1
