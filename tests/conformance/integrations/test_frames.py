"""DataFrames hold any documents, and put_arrow loses no row silently."""

import pickle
import warnings
from dataclasses import dataclass

import pytest

import velocity
from support.waiting import run_async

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
def test_a_repeated_id_warns_once_before_it_replaces_a_row(db):
    items = db.create_collection("items")
    table = pa.table({"part": ["b", "a", "a", "b"], "n": [1, 2, 3, 4]})
    with pytest.raises(velocity.UsageWarning):
        items.put_arrow(table, "part")
    assert not len(items)
    with pytest.warns(velocity.UsageWarning, match="rows 2 and 3 have the same id 'a'") as caught:
        assert items.put_arrow(table.to_reader(max_chunksize=1), "part") == 4
    assert [each.filename for each in caught] == [__file__] and items["a"]["n"] == 3


@pytest.mark.needs("atomic")
def test_a_warning_of_an_awaited_call_names_its_line_once(scratch):
    async def main():
        async with scratch.open_async() as db:
            items = await db.create_collection("items")
            with warnings.catch_warnings(record=True) as caught:
                warnings.simplefilter("default", velocity.UsageWarning)
                for _ in range(2):
                    await items.put_arrow(pa.table({"part": ["a", "a"]}), "part")
        assert [each.filename for each in caught] == [__file__]

    run_async(main())
