"""The memory, the shared libraries and the adopted children of this process."""

import os
import resource
import sys
from collections.abc import Container
from contextlib import suppress

# Loading the system's libssl aborts the process on macOS.
SYSTEM_OPENSSL = ("libssl.so.4", "libssl.so.3", "libssl.so.1.1") if sys.platform == "linux" else ()


def peak_resident_bytes() -> int:
    unit = 1024 if sys.platform == "linux" else 1
    return resource.getrusage(resource.RUSAGE_SELF).ru_maxrss * unit


def reap_adopted(own: Container[int]) -> None:
    """As process 1 of a container, reap the children that have ended, except those in `own`."""
    if sys.platform != "linux" or os.getpid() != 1:
        return
    with suppress(ChildProcessError):
        while ended := os.waitid(os.P_ALL, 0, os.WEXITED | os.WNOHANG | os.WNOWAIT):
            if ended.si_pid in own:
                return
            os.waitpid(ended.si_pid, 0)
