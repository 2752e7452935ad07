"""kombu's own tests of transports, from its source distribution."""

import pytest

from support.upstream import run_suite

pytest.importorskip("celery")

SUITE = """
import kombu
import pytest
from t.integration import common
import velocity.celery

@pytest.fixture
def connection(tmp_path):
    return kombu.Connection(f"velocity://{tmp_path.parent}/db")

@pytest.fixture
def invalid_connection(tmp_path):
    return kombu.Connection("velocity://?socket=missing.sock&timeout=0")

class TestBasic(common.BasicFunctionality): pass
class TestExchanges(common.BaseExchangeTypes): pass
class TestTimeToLive(common.BaseTimeToLive): pass
class TestPriority(common.BasePriority): pass
class TestMessage(common.BaseMessage): pass
class TestEventLoop(common.BaseEventLoop): pass
"""
PASSES_MIN = 30


def test_the_suite_of_kombu(tmp_path):
    run_suite(SUITE, "kombu", PASSES_MIN, tmp_path)
