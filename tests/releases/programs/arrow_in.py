"""put_arrow: a document for each row of a table."""

import asyncio
import sys
from datetime import UTC, date, datetime
from decimal import Decimal
from importlib.util import find_spec

import velocity

if find_spec("pyarrow") is None:
    print("not checked, pyarrow is not installed: put_arrow")
    sys.exit()
import pyarrow  # noqa: E402

db = velocity.open()
users = db.create_collection("users")
table = pyarrow.table(
    {
        "name": ["ann", "bob"],
        "age": [30, None],
        "born": [date(1996, 2, 29)] * 2,
        "credit": [Decimal("2.5"), Decimal("3.0")],
        "tags": [["a"], []],
        "address": [{"city": "Oslo"}, {"city": None}],
        "key": [b"\0", b""],
    }
)
assert users.put_arrow(table, id_field="name") == 2
assert users["ann"].fields == {
    "name": "ann",
    "age": 30,
    "born": "1996-02-29",
    "credit": 2.5,
    "tags": ["a"],
    "address": {"city": "Oslo"},
    "key": b"\0",
}
assert (
    users["bob"].get("age") is None
    and users.put_arrow(table, "name") == 2
    and users["bob"].version == 2
)

times = pyarrow.table({"_id": [7], "seen": [datetime(2024, 1, 1, 12)]})
try:
    users.put_arrow(times)
except velocity.VelocityError as error:
    assert "timezone" in str(error)
else:
    raise AssertionError
assert db.put_arrow("users", data=times, timezone="+02:00") == 1 and users["7"].fields == {
    "seen": datetime(2024, 1, 1, 10, tzinfo=UTC)
}
copy = db.create_collection("copy")
assert (
    copy.put_arrow(users.to_arrow(["age"])) == 3
    and copy["ann"].fields == {"age": 30}
    and "key" not in users.to_arrow(["-key"]).column_names
)
if find_spec("pandas"):
    import pandas

    assert copy.put_arrow(pandas.DataFrame({"_id": ["eve"], "age": [5]})) == 1 and copy[
        "eve"
    ].fields == {"age": 5}
db.close()


async def main():
    async with velocity.aio.open() as db:
        users = await db.create_collection("users")
        assert (
            await users.put_arrow(table, id_field="name") == 2
            and await db.put_arrow("users", times, timezone="UTC") == 1
        )


asyncio.run(main())
