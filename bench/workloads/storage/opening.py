"""Measures the time from opening a store to its first read, after a close and after a kill.

    python -m bench.workloads.storage.opening fill VARIANT DIRECTORY COUNT close|kill
    python -m bench.workloads.storage.opening open VARIANT DIRECTORY COUNT

`measure_opening` runs both commands as child processes. The files are in the page cache, so the
result does not include disk reads.
"""

import json
import os
import shutil
import signal
import statistics
import subprocess
import sys
import tempfile
import time
from importlib import import_module
from pathlib import Path
from typing import Any

from bench.harness.command import ROOT, Progress
from bench.harness.data import document, document_id
from bench.harness.interpreters import python_for
from bench.harness.tables import table
from bench.harness.timing import WrongAnswerError
from bench.peers.interface import Variant
from bench.peers.loading import load
from bench.peers.registry import VARIANTS, package_of

ENDS = ("close", "kill")


def fill(variant: str, directory: Path, count: int, end: str) -> None:
    peer = VARIANTS[variant].open(directory)
    load(peer, count)
    if end == "kill":
        os.kill(os.getpid(), signal.SIGKILL)
    peer.close()


def open_again(variant: str, directory: Path, count: int) -> dict[str, float]:
    if package := package_of(variant):
        import_module(package)  # not part of the opening time
    start = time.perf_counter()
    peer = VARIANTS[variant].open(directory)
    found = peer.get(document_id(count - 1))
    seconds = time.perf_counter() - start
    if dict(found or {}) != document(count - 1) or peer.count() != count:
        raise WrongAnswerError(f"{variant}: some of the {count} documents were lost")
    peer.close()
    return {"seconds": seconds}


def _child(action: str, variant: str, *arguments: str) -> subprocess.CompletedProcess[str]:
    python = python_for(package_of(variant))
    command = [python, "-m", "bench.workloads.storage.opening", action, variant, *arguments]
    return subprocess.run(command, cwd=ROOT, stdout=subprocess.PIPE, text=True, check=False)


def measure_one(variant: str, folder: Path, count: int, end: str, rounds: int) -> float:
    """Return the median seconds to open. Each round opens a copy, since opening changes files."""
    filled = folder / "filled"
    filled.mkdir()
    status = _child("fill", variant, str(filled), str(count), end).returncode
    if status != (-signal.SIGKILL if end == "kill" else 0):
        raise RuntimeError(f"{variant}: filling exited with status {status}")
    seconds = []
    for _ in range(rounds):
        copy = folder / "copy"
        subprocess.run(["cp", "-a", filled, copy], check=True)  # keeps LMDB's file sparse
        child = _child("open", variant, str(copy), str(count))
        if child.returncode:
            raise RuntimeError(f"{variant}: opening exited with status {child.returncode}")
        seconds.append(json.loads(child.stdout)["seconds"])
        shutil.rmtree(copy)
    return statistics.median(seconds)


def measure_opening(
    variants: dict[str, Variant], count: int, rounds: int, parent: Path | None, progress: Progress
) -> dict[str, dict[str, float]]:
    """Per variant that has files: {"close": seconds, "kill": seconds}."""
    results: dict[str, dict[str, float]] = {}
    for key, variant in variants.items():
        # The files are the same with and without fsync.
        if not variant.persistent or variant.durability == "fsync":
            continue
        results[key] = {}
        for end in ENDS:
            progress(f"opening: {key} after {end}")
            with tempfile.TemporaryDirectory(dir=parent) as folder:
                results[key][end] = measure_one(key, Path(folder).absolute(), count, end, rounds)
    return results


def opening_table(opening: dict[str, dict[str, float]]) -> str:
    rows = [
        [
            VARIANTS[key].label,
            f"{seconds['close'] * 1e3:.1f}",
            f"{seconds['kill'] * 1e3:.1f}",
        ]
        for key, seconds in opening.items()
    ]
    head = ["Store", "After `close`", "After `kill -9`"]
    return (
        "**Time to open and read one document, in ms** (files in the page cache)\n\n"
        f"{table(head, rows)}"
    )


def main(arguments: list[str]) -> None:
    action, variant, directory, count, *rest = arguments
    answer: dict[str, Any] = {}
    if action == "fill":
        fill(variant, Path(directory), int(count), *rest)
    else:
        answer = open_again(variant, Path(directory), int(count))
    print(json.dumps(answer))


if __name__ == "__main__":
    main(sys.argv[1:])
