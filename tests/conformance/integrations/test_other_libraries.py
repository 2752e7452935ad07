"""The documented integrations with other libraries, for those that are installed."""

import pytest

pyarrow = pytest.importorskip("pyarrow")
pandas = pytest.importorskip("pandas")

PEOPLE = {
    "ann": {"name": "Ann", "age": 30, "tags": ["x"]},
    "bob": {"name": "Bob", "age": 41},
    "eve": {"name": "Eve"},
}
ROWS = [("ann", "Ann", 30), ("bob", "Bob", 41), ("eve", "Eve", None)]


@pytest.fixture
def people(db):
    people = db.create_collection("people")
    people.put_many(PEOPLE.items())
    return people


def rows(table):
    return sorted(zip(*(table.column(name).to_pylist() for name in ("_id", "name", "age"))))


def test_pyarrow_reads_a_collection(people):
    assert rows(pyarrow.table(people)) == ROWS
    assert rows(pyarrow.RecordBatchReader.from_stream(people).read_all()) == ROWS


def test_pandas(people):
    frame = people.to_pandas().set_index("_id")
    assert frame.loc["bob", "age"] == 41 and frame["age"].isna()["eve"]
    assert sorted(pandas.DataFrame(list(people.values()))["name"]) == ["Ann", "Bob", "Eve"]


def test_polars_reads_a_table(people):
    polars = pytest.importorskip("polars")
    assert (
        polars.DataFrame(people.to_arrow()).select("_id", "name", "age").sort("_id").rows() == ROWS
    )
    assert polars.DataFrame([each.to_dict() for each in people.scan()])["age"].to_list() == [
        30,
        41,
        None,
    ]


def test_duckdb_queries_a_collection(people):
    duckdb = pytest.importorskip("duckdb")
    assert duckdb.sql("SELECT _id, name, age FROM people ORDER BY _id").fetchall() == ROWS


def test_rows_of_a_frame_can_be_stored(db, people):
    copies = db.create_collection("copies")
    frame = people.to_pandas()[["_id", "name", "age"]].astype(object)
    frame = frame.where(frame.notna(), None)
    copies.put_many((row.pop("_id"), row) for row in frame.to_dict("records"))
    assert [(each.id, each["name"], each["age"]) for each in copies.scan()] == ROWS
