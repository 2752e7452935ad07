"""Properties of the build that other platforms depend on, checked on Linux."""

import struct
import subprocess
import sys
from pathlib import Path

import pytest

from support.waiting import DEADLINE
from velocity._core import engine

pytestmark = pytest.mark.skipif(
    sys.platform != "linux", reason="reads ELF files and uses pthread_setattr_default_np"
)

SHT_DYNAMIC, DT_FLAGS, DF_STATIC_TLS = 6, 30, 0x10


def dynamic_flags(library: Path) -> int:
    """DT_FLAGS of a 64-bit little-endian ELF file."""
    data = library.read_bytes()
    start, entry_size, count = struct.unpack_from("<Q10xHH", data, 40)
    sections = (struct.unpack_from("<4xI16xQQ", data, start + n * entry_size) for n in range(count))
    ((offset, size),) = [(offset, size) for kind, offset, size in sections if kind == SHT_DYNAMIC]
    return dict(struct.iter_unpack("<qQ", data[offset : offset + size])).get(DT_FLAGS, 0)


def test_no_extension_needs_static_thread_local_storage():
    """musl's dlopen rejects a library that does."""
    libraries = list(Path(engine.__file__).parent.rglob("*.so"))
    assert libraries
    assert [each.name for each in libraries if dynamic_flags(each) & DF_STATIC_TLS] == []


SMALL_STACKS = """
import ctypes, errno, logging, os, sys, threading, velocity
from velocity._core.engine import fault_set

libc, attributes = ctypes.CDLL(None), ctypes.create_string_buffer(128)
assert libc.pthread_attr_init(attributes) == 0
assert libc.pthread_attr_setstacksize(attributes, ctypes.c_size_t(128 << 10)) == 0
assert libc.pthread_setattr_default_np(attributes) == 0
handled = threading.Event()

def recurse(depth):
    return sorted([depth - 1], key=recurse) if depth else None  # through C, with large frames

class Handler(logging.Handler):
    def emit(self, record):
        recurse(150)
        handled.set()

logging.getLogger("velocity").addHandler(Handler())
jobs = velocity.open("data").create_collection("jobs")
fault_set("commit", 0, errno.EIO)
jobs.put("a", {})  # the flusher fails to sync it, and the core logs that from a thread of its own
handled.wait()
os._exit(0)
"""


def test_threads_of_the_core_do_not_depend_on_the_default_stack_size(tmp_path):
    """musl's default is 128 KiB, and logging handlers run on a thread of the core."""
    program = f"import sys; sys.path[:] = {sys.path!r}\n{SMALL_STACKS}"
    subprocess.run([sys.executable, "-c", program], cwd=tmp_path, check=True, timeout=DEADLINE)
