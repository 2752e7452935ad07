"""Compares the working tree with another commit: `make bench ARGS="--against COMMIT"`.

The commit is checked out and built once, under build/against. One process per version then runs the
same operations in interleaved blocks, so other load on the machine affects both. The table shows
the median of the per-round ratios.
"""

import os
import shutil
import statistics
import subprocess
import sys
from pathlib import Path

from bench.harness.command import ROOT, progress

BUILDS = ROOT / "build" / "against"
BLOCK_S = 0.02
SLOWER = 0.95  # a lower ratio is reported as a regression; a smaller difference is noise


def git(*arguments: str) -> str:
    done = subprocess.run(
        ["git", "-C", str(ROOT), *arguments], capture_output=True, text=True, check=False
    )
    if done.returncode:
        sys.exit(f"git {' '.join(arguments)}: {done.stderr.strip()}")
    return done.stdout.strip()


def built(commit: str) -> Path:
    """Return a directory with a release build of the `velocity` package at a commit."""
    name = git("rev-parse", "--verify", f"{commit}^{{commit}}")
    tree, library = BUILDS / name, BUILDS / f"{name}.lib"
    if library.exists():
        return library
    progress(f"building {name[:12]} in {tree.relative_to(ROOT)}")
    shutil.rmtree(tree, ignore_errors=True)
    tree.mkdir(parents=True)
    archive = subprocess.Popen(["git", "-C", ROOT, "archive", name], stdout=subprocess.PIPE)
    subprocess.run(["tar", "-x", "-C", tree], stdin=archive.stdout, check=True)
    environment = {key: value for key, value in os.environ.items() if "VELOCITY_" not in key}
    subprocess.run(
        [sys.executable, "setup.py", "-q", "build", "--build-lib", "new", "-j", "2"],
        cwd=tree,
        env=environment | {"VELOCITY_BUILD": "release"},
        check=True,
        stdout=sys.stderr,
    )
    (tree / "new").rename(library)
    shutil.rmtree(tree)
    return library


def library_of(version: str) -> Path:
    """Like `built`, but also accepts a directory that has a built package."""
    return Path(version).absolute() if Path(version, "velocity").is_dir() else built(version)


class Version:
    """A worker process that runs the operations on one version."""

    def __init__(self, library: Path) -> None:
        self._process = subprocess.Popen(
            [sys.executable, str(ROOT / "bench" / "against_worker.py"), str(library)],
            stdin=subprocess.PIPE,
            stdout=subprocess.PIPE,
            text=True,
        )

    def _answer(self) -> str:
        assert self._process.stdout is not None
        if not (line := self._process.stdout.readline()):
            sys.exit("bench/against_worker.py exited; its error is above")
        return line.rstrip("\n")

    def rows(self) -> list[str]:
        return self._answer().split("\t")[1:]

    def run(self, row: str) -> float:
        assert self._process.stdin is not None
        self._process.stdin.write(f"{row}\t{BLOCK_S}\n")
        self._process.stdin.flush()
        return float(self._answer())

    def end(self) -> None:
        self._process.communicate()


def compared(before: Version, now: Version, row: str, rounds: int) -> tuple[float, float, float]:
    """Return the median ns of both versions, and the working tree's median speedup."""
    pairs = []
    for turn in range(rounds + 1):
        first, second = (before, now) if turn % 2 else (now, before)
        one, other = first.run(row), second.run(row)
        pairs.append((one, other) if turn % 2 else (other, one))
    pairs = pairs[1:]  # the first round is a warm-up
    ratio = statistics.median(old / new for old, new in pairs)
    old, new = (statistics.median(side) for side in zip(*pairs))
    return old, new, ratio


def compare(commit: str, rounds: int, parts: str) -> str:
    """Return the table and the regressions, for the rows whose name contains one of *parts*."""
    before, now = Version(built(commit)), Version(ROOT)
    known = set(before.rows())
    names = [name for name in now.rows() if name in known]
    names = [name for name in names if any(part in name for part in parts.split(","))]
    lines = [
        f"| CPU time in µs | {commit} | Working tree | Speedup |",
        "| --- | ---: | ---: | ---: |",
    ]
    slower = []
    for name in names:
        old, new, ratio = compared(before, now, name, rounds)
        lines.append(f"| {name} | {old / 1000:.2f} | {new / 1000:.2f} | {ratio:.2f} |")
        progress(lines[-1])
        if ratio < SLOWER:
            slower.append(name)
    before.end()
    now.end()
    return "\n".join([*lines, "", f"Slower: {', '.join(slower) or 'none'}."])
