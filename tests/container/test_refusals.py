"""A container rejects only the calls that do not fit, whatever else uses its memory."""

from subprocess import PIPE
from textwrap import dedent

import pytest

import velocity
from support.container.groups import MIB, limited_group

pytestmark = pytest.mark.slow

COUNT = 20_000  # documents of 10 KB
PRELUDE = """
import sys, velocity
from velocity.py.platform.cgroup import memory_usage

MIB = 1 << 20
db = velocity.open(sys.argv[1], storage_mode="persistent")
pages = db["pages"]

def left():
    return min(limit - used for used, limit in memory_usage())

def is_refused(call):
    try:
        call()
    except velocity.MemoryLimitError as error:
        assert error.code == "container_memory_limit" and "cursor" in error.remedy
        return True
    return False
"""


@pytest.fixture(scope="module")
def directory(tmp_path_factory):
    path = tmp_path_factory.mktemp("pages")
    with velocity.open(path, storage_mode="persistent") as db:
        pages = db.create_collection("pages")
        for start in range(0, COUNT, 100):
            pages.put_many(
                (str(n), {"n": n, "text": "x" * 10_000}) for n in range(start, start + 100)
            )
    return path


@pytest.fixture
def run(directory):
    def run(code, limit=160 * MIB):
        with limited_group(limit) as group:
            program = group.python("-c", PRELUDE + dedent(code), directory, stderr=PIPE)
            _, errors = program.communicate()
        assert program.returncode == 0, errors

    return run


def test_a_result_may_take_most_of_the_memory_also_after_refusals(run):
    run("""
        assert is_refused(pages.find)
        for _ in range(5):
            assert is_refused(pages.find) and is_refused(lambda: list(pages.values()))
        assert len(pages.find(limit=9_000)) == 9_000
        found = pages.find({"_id": {"$gte": "0"}}, limit=9_000)
        assert len(found) == 9_000 and all(page["text"] == "x" * 10_000 for page in found)
    """)


def test_the_memory_of_the_program_counts(run):
    run("""
        own = b"x" * (left() - 50 * MIB)
        assert is_refused(lambda: pages.find(limit=6_000))
        del own
        assert len(pages.find(limit=6_000)) == 6_000
    """)


def test_small_calls_and_streams_work_in_a_nearly_full_container(run):
    code = f"""
        def work():
            assert sum(1 for _ in pages.scan()) == {COUNT}
            assert sum(1 for _ in pages.cursor(batch_size=10)) == {COUNT}
            assert len(pages.find(sort="-n", limit=10, fields=["n"])) == 10
            assert pages.put_many((each.id, each.fields) for each in pages.get_many(["1", "2"]))
            assert db.run_transaction(lambda tx: tx.update("pages", "3", {{"seen": True}}))

        work()
        own = b"x" * (left() - 14 * MIB)  # less than a large call must leave
        work()
    """
    run(code, 256 * MIB)


def test_a_large_update_is_refused_in_a_nearly_full_container(run):
    code = """
        assert pages.count({"n": -1}) == 0
        own = b"x" * (left() - 14 * MIB)
        assert is_refused(lambda: pages.update_where({}, {"$inc": {"n": 1}}))
        assert pages["0"]["n"] == 0
    """
    run(code, 256 * MIB)


GROWING = {"window": {"documents": ["unbounded", "current"]}}
WINDOW_OUTPUTS = [
    {"$rank": {}},
    {"$denseRank": {}},
    {"$shift": {"output": {"$add": ["$n", 0.5]}, "by": 1}},
    {"$expMovingAvg": {"input": "$n", "N": 3}},
    {"$locf": {"$add": ["$n", 0.5]}},
    {"$linearFill": {"$add": ["$n", 0.5]}},
    {"$sum": "$n", **GROWING},
]


@pytest.mark.parametrize("output", WINDOW_OUTPUTS, ids=lambda output: next(iter(output)))
def test_the_outputs_of_a_window_stage_are_computed_or_refused(run, output):
    run(f"""
        outputs = {{f"f{{n}}": {output} for n in range(200)}}  # as lists, they take 160 MB
        stage = {{"$setWindowFields": {{"sortBy": {{"n": 1}}, "output": outputs}}}}
        pipeline = [{{"$project": {{"n": 1}}}}, stage, {{"$limit": 1}}]
        is_streamed = {"$rank" in output or "$denseRank" in output}
        assert is_refused(lambda: list(pages.aggregate(pipeline))) != is_streamed
    """)


@pytest.mark.parametrize("threads", [4, 16, 32])
def test_concurrent_calls_share_the_memory(run, threads):
    run(f"""
        from concurrent.futures import ThreadPoolExecutor

        new = lambda: ((f"new{{n}}", {{"text": "x" * 10_000}}) for n in range(20_000))
        calls = pages.find, lambda: list(pages.cursor()), lambda: pages.put_many(new())
        with ThreadPoolExecutor({threads}) as pool:
            assert all(pool.map(is_refused, calls * {threads}))
        assert "new0" not in pages
    """)


def test_concurrent_cursors_are_refused_within_their_first_batch(run):
    run("""
        from concurrent.futures import ThreadPoolExecutor

        read = lambda: list(pages.cursor())
        assert is_refused(read) and is_refused(pages.find)
        with ThreadPoolExecutor(8) as pool:
            own = b"x" * (left() - 20 * MIB)  # less than their first batches
            assert all(pool.map(is_refused, [read] * 24))
    """)


def test_idle_threads_keep_no_memory_of_their_refused_calls(run):
    run("""
        from concurrent.futures import ThreadPoolExecutor

        read = lambda: list(pages.values())
        assert bytearray(30 * MIB)  # freeing it raises malloc's threshold for trimming
        assert is_refused(read)
        own = b"x" * (left() - 14 * MIB)
        pools = [ThreadPoolExecutor(1) for _ in range(16)]
        assert all(pool.submit(is_refused, read).result() for pool in pools)
    """)


def test_a_refused_out_creates_no_collection(run):
    run("""
        for count in range(1_000, 20_000, 1_000):
            if is_refused(lambda: pages.aggregate([{"$limit": count}, {"$out": "copy"}])):
                break
            db.drop_collection("copy")
        assert 1_000 < count < 19_000 and "copy" not in db
    """)


def test_copies_of_a_long_list_of_ids_are_refused_in_a_nearly_full_container(run):
    code = """
        ids = ["missing"] * 4_000_000
        with db.transaction() as tx:
            own = b"x" * (left() - 14 * MIB)
            assert is_refused(lambda: pages.get_many(ids))
            del own
            own = b"x" * (left() - 72 * MIB)  # enough for one copy
            assert is_refused(lambda: tx.get_many("pages", ids))
    """
    run(code, 256 * MIB)
