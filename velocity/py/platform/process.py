"""The memory and the shared libraries of this process."""

from __future__ import annotations

import resource
import sys

# Loading the system's libssl aborts the process on macOS.
SYSTEM_OPENSSL = ("libssl.so.3", "libssl.so.1.1") if sys.platform == "linux" else ()


def peak_resident_bytes() -> int:
    unit = 1024 if sys.platform == "linux" else 1
    return resource.getrusage(resource.RUSAGE_SELF).ru_maxrss * unit
