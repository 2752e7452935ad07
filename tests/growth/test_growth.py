"""The work of each method grows with the database no more than its case declares."""

from importlib.util import find_spec

import pytest

from support.backends import MONGODB
from support.growth.cases import CASES, protocol
from support.growth.controls import CONTROLS
from support.growth.counts import CONSTANT, LINEAR, SIZES, excessive
from support.growth.expectations import expected_on, is_cluster, packages_of
from support.growth.meter import SEES_PYTHON_MEMORY

ATTEMPTS = 5
STATES = "cached", "cold"


def applies(name, backend, state):
    """Whether the backend has this method or, for a control, whether it has this count."""
    is_client = backend.has_engine and "same_process" in backend.lacks
    if name in protocol.CASES:
        return is_client
    if name == "cluster":
        return is_cluster(backend)
    if name.startswith(("wire_bytes", "round_trips")):
        return backend.name in MONGODB or (is_client and backend.name not in ("served", "shared"))
    if name.startswith("documents"):
        return backend.has_engine or backend.name in MONGODB
    if name.startswith("disk_bytes"):
        return state == "cold" and backend.name not in MONGODB
    if name == "memory of the core":
        return backend.name not in MONGODB
    return name != "memory of Python" or SEES_PYTHON_MEMORY


def marks_of(case, state):
    is_slow = state == "cold" or case.destructive or case.linear != CONSTANT
    return [pytest.mark.needs(*case.needs), *([pytest.mark.slow] if is_slow else [])]


def parameters():
    """In the order that creates the fewest databases."""
    cases = sorted((CONTROLS | CASES).items(), key=lambda item: item[1].destructive)
    return [
        pytest.param(state, name, marks=marks_of(case, state))
        for state in STATES
        for name, case in cases
    ]


def growth(worker, name, case, expected):
    """Return the counts that grow too much in every attempt, and the last measurements.

    Growth recurs, unlike a probe of a slow server or the doubling of a table. The last attempts use
    new databases, so that no failure depends on earlier cases. `expected` counts need no repeat.
    """
    if not case.destructive:
        for size in SIZES[:1] if worker.cold else SIZES:  # imports modules, and caches plans
            worker.measure(name, size)
    grown = set(LINEAR)
    for attempt in range(ATTEMPTS):
        small, large = (worker.measure(name, size, attempt == 2) for size in SIZES)
        grown &= excessive(small, large, case.linear, case.bounds)
        if grown <= expected:
            break
    return {count: (small[count], large[count]) for count in grown}


def check_control(worker, name):
    count = name.partition(" ")[0]
    assert any(count in growth(worker, name, CONTROLS[name], LINEAR) for _ in range(ATTEMPTS))


def check_case(worker, name):
    grown = growth(worker, name, expected_on(worker.backend, worker.cold, name), CONSTANT)
    assert not grown, f"counts at {SIZES} documents: {grown}"


def check(worker, state, name):
    if not applies(name, worker.backend, state):
        pytest.skip(f"{worker.backend.name} lacks this method or count")
    for package in packages_of(name):
        if find_spec(package) is None:
            pytest.skip(f"{package} is not installed")
    if name in CONTROLS:
        check_control(worker, name)
    else:
        check_case(worker, name)


@pytest.mark.parametrize(("state", "name"), parameters())
def test_growth(worker_for, backend, state, name, request):
    option = request.config.option.backend or ""
    worker = worker_for(option if "://" in option else backend.name, state == "cold")
    check(worker, state, name)


@pytest.mark.parametrize(("state", "name"), parameters())
def test_growth_over_tcp(worker_for, state, name):
    check(worker_for("tcp", state == "cold"), state, name)
