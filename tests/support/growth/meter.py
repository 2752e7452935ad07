"""Counts the work of a call, in a process that has preloaded meter.c."""

import ctypes
import gc
import os
import subprocess
import sys
import sysconfig
import threading
from collections.abc import Callable
from pathlib import Path

from support.growth.counts import TOLERANCE, Counts
from support.waiting import DEADLINE
from velocity._core import engine

# Without the GIL, Python's objects cannot be allocated with malloc.
SEES_PYTHON_MEMORY = not sysconfig.get_config_var("Py_GIL_DISABLED")
# The threads that execute calls. The others run on timers, so their Python calls depend on time.
WORKERS = "MainThread", "velocity-serve", "velocity-apply"


def build(directory: Path) -> dict[str, str]:
    """Compile meter.c, and return the environment variables of a process that uses it."""
    source, library = Path(__file__).with_suffix(".c"), directory / "meter.so"
    flags = ["-O1", "-U_FORTIFY_SOURCE", "-shared", "-fPIC"]
    subprocess.run(
        ["cc", "-std=gnu23", *flags, "-o", library, source, "-ldl"], check=True, timeout=DEADLINE
    )
    variables = {"LD_PRELOAD": str(library), "ARROW_DEFAULT_MEMORY_POOL": "system"}
    return variables | ({"PYTHONMALLOC": "malloc"} if SEES_PYTHON_MEMORY else {})


class Meter:
    """Create it before any database opens."""

    def __init__(self) -> None:
        self._library = ctypes.PyDLL(os.environ["LD_PRELOAD"])
        engine.work_count_start()
        threading.setprofile(self._profile_thread)
        self._profile_thread()

    def _profile_thread(self, *event: object) -> None:
        """Replace this profiler with that of meter.c, or remove it."""
        sys.setprofile(None)
        if threading.current_thread().name in WORKERS:
            ctypes.pythonapi.PyEval_SetProfile(self._library.meter_profile, None)

    def measure(self, call: Callable[[], object], port: int, examined: Callable[[], int]) -> Counts:
        """`port` is the server's, or 0. `examined` returns a running total of documents."""
        before = examined()
        gc.collect(0)  # collections during the call then occur at the same points
        self._library.meter_start(port)
        try:
            assert call(), "the call returned a wrong result"
        finally:
            self._library.meter_stop()
        return {"documents": examined() - before} | {
            name: ctypes.c_int64.in_dll(self._library, f"meter_{name}").value
            for name in TOLERANCE
            if name != "documents"
        }
