"""With PYTHON_LAZY_IMPORTS=all, an import runs only when its name is used, and so may never run.

Each program is the first use in its interpreter, since any earlier call could hide the fault.
"""

import pickle
import subprocess
import sys

import pytest

import velocity
from support.waiting import DEADLINE

ORDERS = """
import velocity
orders = velocity.open().create_collection("orders")
orders.put("1", {"paid": 1, "total": 2})
"""
UNPAID = {"$expr": {"$lt": ["$paid", "$total"]}}


@pytest.fixture(autouse=True)
def lazy(monkeypatch):
    monkeypatch.setenv("PYTHON_LAZY_IMPORTS", "all")


def output_of(program):
    command = [sys.executable, "-c", program]
    return subprocess.check_output(command, text=True, timeout=DEADLINE).strip()


@pytest.mark.parametrize(
    "call",
    [
        f"orders.count({UNPAID})",
        "orders.count({'$jsonSchema': {'required': ['paid']}})",
        "orders.count({'$sampleRate': 1})",
        f"orders.update_where({UNPAID}, [{{'$set': {{'paid': {{'$max': [1, 2]}}}}}}])",
        f"len(orders.aggregate([{{'$unset': 'due'}}, {{'$match': {UNPAID}}}]))",
    ],
)
def test_operators(call):
    assert output_of(f"{ORDERS}print({call})") == "1"


def test_first_imports_with_a_signal_handler():
    handler = "import signal; signal.signal(signal.SIGTERM, lambda *_: None)"
    assert output_of(f"{handler}{ORDERS}print(orders.count({UNPAID}))") == "1"


@pytest.mark.slow
def test_the_data_frame_of_an_unpickled_result(monkeypatch):
    """The program has no collection. pandas itself fails if all imports are lazy."""
    monkeypatch.delenv("PYTHON_LAZY_IMPORTS")
    pytest.importorskip("pandas")
    with velocity.open() as db:
        db.create_collection("orders").put("1", {"paid": 7})
        data = pickle.dumps(db["orders"].find())
    program = f"import pickle; print(pickle.loads({data}).to_pandas()['paid'].sum())"
    assert output_of(program) == "7"
