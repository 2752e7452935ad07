"""File system calls that fail with EINTR, as on NFS and FUSE, are repeated."""

from __future__ import annotations

import os
import shutil
import subprocess
import sys

import pytest

from support.preload import build_preload
from support.waiting import DEADLINE

# While INTERRUPT is set, every other call of each function fails without having done anything.
LIBRARY = r"""
#define _GNU_SOURCE
#include <dlfcn.h>
#include <errno.h>
char *getenv(const char *);
#define INTERRUPT(name, failure)                                                           \
    long name(long a, long b, long c, long d) {                                            \
        static __thread unsigned calls;                                                    \
        if (getenv("INTERRUPT") && calls++ % 2 == 0) return errno = EINTR, failure;        \
        return ((long (*)(long, long, long, long))dlsym(RTLD_NEXT, #name))(a, b, c, d);    \
    }
"""
CALLS = "ftruncate ftruncate64 fsync fdatasync rename renameat unlink mkdir chmod faccessat flock"

PROGRAM = """
import os, velocity
from velocity import repair, restore

def run(root):
    with velocity.open(f"{root}/data", storage_mode="persistent") as db:
        documents = db.create_collection("c")
        for _ in range(2):
            documents.put_many((str(n), {"n": n}) for n in range(100))
            db.backup(f"{root}/full")
        db.compact()
    with velocity.open(f"{root}/data") as db:
        db["c"].delete("0")
        db.backup(f"{root}/later", since=f"{root}/full")
    assert restore([f"{root}/full", f"{root}/later"], f"{root}/restored") == 99
    assert repair(f"{root}/data", f"{root}/repaired").documents == 99

run("undisturbed")  # imports everything
os.environ["INTERRUPT"] = "1"
run("interrupted")
"""


@pytest.mark.skipif(
    sys.platform != "linux" or not shutil.which("cc"), reason="needs LD_PRELOAD and a compiler"
)
def test_backup_restore_and_repair_survive_interrupted_calls(tmp_path):
    source = LIBRARY + "".join(f"INTERRUPT({name}, -1)\n" for name in CALLS.split())
    preload = build_preload(source, tmp_path / "interrupt.so", "-w")
    environment = {**os.environ, "LD_PRELOAD": preload, "PYTHONPATH": os.pathsep.join(sys.path)}
    with open(tmp_path / "output", "w") as output:
        result = subprocess.run(
            [sys.executable, "-c", PROGRAM],
            cwd=tmp_path,
            env=environment,
            stderr=output,
            timeout=DEADLINE,
        )
    assert result.returncode == 0, (tmp_path / "output").read_text()
