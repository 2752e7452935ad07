"""File system calls that fail with EINTR or return early, as on NFS and FUSE, are repeated."""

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
CALLS = (
    "ftruncate ftruncate64 fsync fdatasync msync rename renameat unlink mkdir chmod faccessat flock"
)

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

# While SHORT is set, each call transfers about half of what it could from or to a regular file.
SHORT_LIBRARY = r"""
#define _GNU_SOURCE
#include <dlfcn.h>
#include <sys/stat.h>
char *getenv(const char *);
#define SHORTEN(name)                                                                      \
    long name(int fd, void *data, long size, long at) {                                    \
        struct stat file;                                                                  \
        if (getenv("SHORT") && fd > 2 && !fstat(fd, &file) && S_ISREG(file.st_mode))       \
            size = ((file.st_size && file.st_size < size ? file.st_size : size) + 1) / 2;  \
        return ((long (*)(int, void *, long, long))dlsym(RTLD_NEXT, #name))(fd, data, size, at); \
    }
SHORTEN(read) SHORTEN(pread) SHORTEN(pread64) SHORTEN(write) SHORTEN(pwrite) SHORTEN(pwrite64)
"""

SHORT_PROGRAM = """
import os, subprocess, sys, velocity

GUEST = "import velocity; assert '7' in velocity.open('data', storage_mode=%r, share=True)['c']"
sys.dont_write_bytecode = True  # importlib does not continue a short write
os.environ["SHORT"] = "1"
for mode in "persistent", "memory-first", "persistent":
    with velocity.open("data", storage_mode=mode, share=True) as db:
        documents = db.create_collection("c", if_not_exists=True)
        documents.put_many((str(n), {"n": n}) for n in range(100))
        db.compact()
        db.backup("full")
        subprocess.run([sys.executable, "-B", "-c", GUEST % mode], check=True)
assert velocity.restore(["full"], "restored") == 100
with velocity.open("restored") as db:
    for name in "c.jsonl", "c.jsonl.gz", "c.csv":
        db["c"].export_file(name)
        copy = db.create_collection(name)
        copy.import_file(name, id_field="_id" if name == "c.csv" else None)
        assert sorted(each["n"] for each in copy.scan()) == list(range(100))
assert velocity.verify("data").ok
"""

pytestmark = pytest.mark.skipif(
    sys.platform != "linux" or not shutil.which("cc"), reason="needs LD_PRELOAD and a compiler"
)


def test_short_reads_and_writes_are_continued(tmp_path):
    run_with_library(SHORT_PROGRAM, SHORT_LIBRARY, tmp_path)


def test_backup_restore_and_repair_survive_interrupted_calls(tmp_path):
    source = LIBRARY + "".join(f"INTERRUPT({name}, -1)\n" for name in CALLS.split())
    run_with_library(PROGRAM, source, tmp_path)


def run_with_library(program, source, tmp_path):
    preload = build_preload(source, tmp_path / "interrupt.so", "-w")
    environment = {**os.environ, "LD_PRELOAD": preload, "PYTHONPATH": os.pathsep.join(sys.path)}
    with open(tmp_path / "output", "w") as output:
        result = subprocess.run(
            [sys.executable, "-c", program],
            cwd=tmp_path,
            env=environment,
            stderr=output,
            timeout=DEADLINE,
        )
    assert result.returncode == 0, (tmp_path / "output").read_text()
