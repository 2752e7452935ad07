"""In a cgroup of 256 MiB, every method works on a larger database or raises MemoryLimitError.

VELOCITY_TEST_DOCUMENTS sets their number and size, as in "1000000x1000".
"""

import os
import shutil
from contextlib import closing
from importlib.util import find_spec

import pytest

from support.backends import DURABLE
from support.container import dataset, greedy
from support.container.dataset import Shape
from support.container.groups import MIB, limited_group
from support.container.worker import CASES, REFUSED, WORKED, Worker
from support.growth.expectations import packages_of
from velocity.py.api.methods import METHODS

LIMIT = 256 * MIB
SHAPE = Shape(*map(int, os.environ.get("VELOCITY_TEST_DOCUMENTS", "1000000x1000").split("x")))


def methods_of(names):
    return {name.partition(" ")[0] for name in names}


def test_every_method_has_a_case():
    assert METHODS.keys() - methods_of(CASES) == {"cluster"}


def test_every_method_on_many_documents_has_a_greedy_case():
    public = [method for method in METHODS.values() if not method.internal]
    unbounded = {method.name for method in public if method.bounded or method.by_id == "many"}
    assert unbounded - methods_of(greedy.CASES) == {"clear"}  # it has only one form


@pytest.fixture(scope="module")
def group():
    with limited_group(LIMIT) as group:
        yield group


@pytest.fixture(scope="module")
def source(group, tmp_path_factory):
    root = tmp_path_factory.mktemp("source")
    dataset.create(root, SHAPE)
    yield root
    shutil.rmtree(root)


@pytest.fixture(scope="module", params=[*DURABLE, "hybrid"])
def worker(request, group, source, tmp_path_factory):
    root = tmp_path_factory.mktemp("container") / "copy"
    with closing(Worker(group, source, root, request.param, SHAPE)) as worker:
        yield worker


@pytest.mark.slow
@pytest.mark.parametrize("name", sorted(CASES, key=lambda name: CASES[name].destructive))
def test_method(worker, name):
    for package in packages_of(name):
        if find_spec(package) is None:
            pytest.skip(f"{package} is not installed")
    outcome = worker.run(name)
    print(*outcome)
    may_refuse = "memory" in CASES[name].linear
    assert outcome.kind == WORKED or (may_refuse and outcome.kind == REFUSED), outcome.detail
