"""Each file system call of a random workload fails in turn, followed by a simulated power loss.

support/crash/faulty_run.py lists the invariants. The normal run samples a few calls of each kind,
and --crash-calls=all covers every call.
"""

import errno
import random

import pytest

from support.backends import DURABLE
from support.crash.faulty_run import Fault, FaultyRun
from support.crash.survival import check_points, crash_and_check
from velocity._core import engine

FAULTS = [
    Fault("open", errno.EMFILE),
    Fault("open", errno.EIO),
    Fault("read", errno.EIO),
    Fault("write", errno.ENOSPC),
    Fault("write", errno.EIO, short=True),
    Fault("sync", errno.EIO),
    Fault("sync", errno.ENOSPC),
    Fault("allocate", errno.ENOSPC),
    Fault("truncate", errno.EIO),
    Fault("rename", errno.EIO),
    Fault("remove", errno.EACCES),
    Fault("sync_directory", errno.EIO),
    Fault("map", errno.ENOMEM),
]
LASTING = ("once", "step", "reopened")
STEPS = 25
CRASHES = 3  # crash states checked for each run with a fault
SAMPLED = 1  # calls of each kind that fail in the normal run
CALLS_MAX = 120  # roughly the calls of one kind in a run; the sample is drawn from these


def make_run(root, mode, sync, seed, fault, where, chance):
    """Run the workload with a fault, and check some crash states. Return whether it fired."""
    root.mkdir()
    run = None
    try:
        run = FaultyRun(root, mode, sync, seed, fault)
        run.live(STEPS)
    except AssertionError as error:
        raise AssertionError(f"{where}: {fault}: {error}") from error
    finally:
        engine.fault_clear()
        if run is not None:
            run.end()
    check_points(run, f"{where}: {fault}")
    # Without a directory sync, a power loss can bring back a deleted RUNS file without its runs.
    may_rebuild = fault.point == "sync_directory"
    for _ in range(CRASHES if run.fired else 0):
        crash_and_check(run, root, chance, f"{where}: {fault}", may_rebuild)
    return run.fired


@pytest.mark.slow
@pytest.mark.timeout(0)  # --crash-calls=all has no time limit
@pytest.mark.parametrize("sync", [False, True], ids=["async", "sync"])
@pytest.mark.parametrize("mode", DURABLE)
@pytest.mark.parametrize("fault", FAULTS, ids=str)
def test_database_survives_failure_of_each_file_call(
    fault, mode, sync, small_segments, crash_options, tmp_path
):
    where = f"--crash-seed={crash_options.seed}"
    seed = f"{crash_options.seed}/{mode}/{sync}"
    chance = random.Random(f"{seed} {fault}")
    for lasting in LASTING:
        after, met, tried = -1, True, 0
        while met if crash_options.all_calls else tried < SAMPLED:
            after = after + 1 if crash_options.all_calls else int(CALLS_MAX ** chance.random()) - 1
            this = Fault(fault.point, fault.error, fault.short, lasting, after)
            root = tmp_path / f"{lasting}{tried}"
            met = make_run(root, mode, sync, seed, this, where, chance)
            tried += 1
            crash_options.remove(root)
