"""A client's writes by filter with `batch_size`."""

import pytest

import velocity
from support.waiting import attempts

pytestmark = pytest.mark.unsampled


def test_the_server_writes_all_batches_in_one_call():
    with velocity.open() as db, velocity.serve(db, "127.0.0.1:0") as server:
        c = db.create_collection("c")
        c.put_many((f"d{n}", {"n": n}) for n in range(10))
        with velocity.connect(*server.addresses) as remote:
            update, writes = remote["c"].update_where, remote._backend.writes
            assert update({"n": {"$gt": 1}}, {"$inc": {"n": 10}}, batch_size=3) == 8
            assert writes.count == 1
            assert [each["n"] for each in c.scan()] == [0, 1, *range(12, 20)]


def test_timeout_between_batches_reports_the_progress():
    with velocity.open() as db, velocity.serve(db, "127.0.0.1:0") as server:
        c = db.create_collection("c")
        with velocity.connect(*server.addresses) as remote:
            timeout = 0.05
            for _ in attempts(lambda: "no call timed out after its first batch"):
                c.put_many((f"d{n}", {}) for n in range(20_000))
                try:
                    remote["c"].delete_where({}, batch_size=1, timeout=timeout)
                    timeout /= 2
                except velocity.QueryTimeoutError as error:
                    if deleted := 20_000 - len(c):
                        assert f"Earlier batches have written {deleted:,} of" in str(error)
                        break
                    timeout *= 2
