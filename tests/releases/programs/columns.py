"""Documents as NumPy arrays, Arrow tables and pandas frames."""

import velocity

db = velocity.open()
users = db.create_collection("users")
users.put_many(
    [
        ("ann", {"name": "Ann", "age": 30, "address": {"city": "Oslo"}}),
        ("bob", {"name": "Bob", "age": 41}),
        ("eve", {"name": "Eve"}),
    ]
)


def needs(package, call):
    """Return the result, or None if the package is missing and the call reports that."""
    try:
        __import__(package)
    except ImportError:
        try:
            call()
        except ImportError as error:
            assert "velocitydb[" in str(error), error
            return None
        raise AssertionError(f"no word of {package}") from None
    return call()


ages = needs("numpy", lambda: users.column("age"))
if ages is not None:
    assert ages.sum() == 71 and ages.count() == 2 and ages.dtype == "int64"
    assert list(users.column(path="address.city", filter={"age": {"$lt": 40}})) == ["Oslo"]
    assert sorted(db.column("users", "_id")) == ["ann", "bob", "eve"]
table = needs("pyarrow", lambda: users.to_arrow(["name", "age"]))
if table is not None:
    assert table.column_names == ["_id", "name", "age"] and table.num_rows == 3
    assert users.to_arrow(fields=None, filter={"age": 30}).column_names == [
        "_id",
        "name",
        "age",
        "address",
    ]
    import pyarrow

    assert pyarrow.table(users).num_rows == 3 and db.to_arrow("users").num_rows == 3
frame = needs("pandas", lambda: users.to_pandas())
if frame is not None:
    assert frame.set_index("_id").loc["bob", "age"] == 41
    assert (
        list(users.to_pandas(fields=["age"], filter={"age": 30})["age"]) == [30]
        and len(db.to_pandas("users")) == 3
    )
db.close()
