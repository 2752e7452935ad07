"""The nodes of the stall tests."""

import sys
from contextlib import ExitStack
from importlib.util import find_spec

import pytest

from support.growth.expectations import packages_of
from support.stalls.cases import BULK_WRITES
from support.stalls.runs import COUNT, EMBEDDED, STALL_MAX
from support.stalls.site import Site


@pytest.fixture(scope="session")
def check_stalls(tmp_path_factory):
    """Return a function that measures a run. One node runs at a time."""
    if sys.platform != "linux":
        pytest.skip("only Linux has the CPU clock of another process")
    sites = {}

    def check_stalls(run):
        for package in packages_of(run.name):
            if find_spec(package) is None:
                pytest.skip(f"{package} is not installed")
        for other in sites.keys() - {run.subject}:
            sites[other].stop()
        if run.subject not in sites:
            sites[run.subject] = Site(tmp_path_factory.mktemp(run.subject), run.subject, COUNT)
            cleanup.callback(sites[run.subject].remove)
        raft, write, elections = sites[run.subject].measure(run.name, run.caller == EMBEDDED)
        print(f"Raft: {raft.seconds:.3f} s, write: {write:.3f} s")
        assert not elections
        assert raft.seconds <= STALL_MAX, raft.threads
        assert write <= STALL_MAX or run.name in BULK_WRITES

    with ExitStack() as cleanup:
        yield check_stalls
