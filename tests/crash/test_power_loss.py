"""Simulated power loss and kills at any point of random workloads.

The normal run checks a sample of crash states, and `make crash` checks as many as requested. A
failure prints the options that reproduce it.

No manifest, watermark or frame may claim that unsynced data is durable. The directory must pass
`verify` and open in any durable mode, and data that was served once must survive another power
loss. These checks detect each of the following bugs when it is injected: omitting the sync of a
directory, a segment, compaction's output or a recovered tail; syncing only the newest segment;
removing compaction's inputs before the manifest is stored; and marking a frame as durable before
its sync.
"""

import random
import threading

import pytest

from support.backends import DURABLE
from support.crash.run import Run
from support.crash.survival import check_points, crash_and_check
from support.waiting import join, wait_until_set

SETUPS = [(mode, sync) for mode in DURABLE for sync in (False, True)]
STATES_OF_A_RUN = 80
STEPS = 60
BACKGROUND = 3  # every third run has a flusher that syncs continuously


@pytest.mark.slow
@pytest.mark.timeout(0)  # the duration depends on the number of states
@pytest.mark.parametrize(
    ("mode", "sync"), SETUPS, ids=lambda v: v if isinstance(v, str) else ("sync" if v else "async")
)
def test_power_loss(mode, sync, small_segments, crash_options, tmp_path):
    share = crash_options.states // len(SETUPS)
    runs = -(-share // STATES_OF_A_RUN)
    for number in range(runs) if crash_options.run is None else [crash_options.run]:
        seed = f"{crash_options.seed}/{mode}/{sync}/{number}"
        root = tmp_path / f"run{number}"
        root.mkdir()
        where = f"--crash-seed={crash_options.seed} --crash-run={number}"
        chance = random.Random(f"states {seed}")
        run = Run(root, mode, sync, seed, background=number % BACKGROUND == BACKGROUND - 1)
        try:
            run.live(STEPS)
        except AssertionError as error:
            raise AssertionError(f"{where}: {error}") from error
        finally:
            run.end()
        check_points(run, where)
        for _ in range(STATES_OF_A_RUN):
            crash_and_check(run, root, chance, where)
        crash_options.remove(root)


class LateRun(Run):
    """Holds back the first segment open by another thread until `go` is set."""

    def __init__(self, root, *, seed):
        self.begun, self.go = threading.Event(), threading.Event()
        super().__init__(root, "memory-first", False, seed)

    def _called(self, point, name, done):
        if point == "open" and name.endswith(".seg") and threading.get_ident() != self._thread:
            self.begun.set()
            wait_until_set(self.go)
        super()._called(point, name, done)


def test_simulator_ignores_late_calls_of_a_killed_engine(small_segments, tmp_path):
    """Regression test for the simulator, which closes a killed engine without observing it.

    The engine's flusher had already synced when a call of its preallocator was recorded. The image
    had the watermark but not the sync, so frames that were never lost were reported as missing.
    """
    run = LateRun(tmp_path, seed="late")
    killed = run.db
    compact = threading.Thread(target=killed.compact)

    class Killed:
        def close(self):
            killed.flush()
            run.go.set()
            join(compact)
            killed.close()

    for _ in range(20):
        run.step_write() if run.states[-1] else run.step_create()
    compact.start()
    wait_until_set(run.begun)
    run.step_write()
    run.db = Killed()
    run.step_kill()
    run.close()
    run.end()
    check_points(run, "late")
