"""Runs the statements of an example in concurrent workers."""

import ast
import contextlib
import json
import multiprocessing
import random
import re
import sys
import tempfile
import time
import warnings
from collections import Counter
from collections.abc import Callable
from pathlib import Path
from types import FrameType
from typing import Any

from support.claims import CALLS, Source
from support.manual import ROOT
from support.threads import run_threads
from support.waiting import DEADLINE

WORKERS, ROUNDS = 4, 10
TOTAL = WORKERS * ROUNDS


def run_processes(work: Callable[[int], Any], count: int) -> list[Any]:
    """Like `run_threads`, in forked processes. The results must be JSON values."""
    context = multiprocessing.get_context("fork")
    start = context.Barrier(count)

    def run(number: int) -> None:
        start.wait(DEADLINE)
        Path(directory, str(number)).write_text(json.dumps(work(number)))

    with tempfile.TemporaryDirectory() as directory, contextlib.ExitStack() as stack:
        processes = [context.Process(target=run, args=(number,)) for number in range(count)]
        with warnings.catch_warnings():
            warnings.simplefilter("ignore", DeprecationWarning)  # fork with threads
            for process in processes:
                process.start()
                stack.callback(process.kill)
        for process in processes:
            process.join(DEADLINE)
            assert process.exitcode == 0, "a worker has failed or hangs. See its stderr"
        return [json.loads(Path(directory, str(number)).read_text()) for number in range(count)]


RUNNERS = {"threads": run_threads, "processes": run_processes}


class Example:
    """The code of one example, and its variables. Statements are selected by how they begin."""

    def __init__(self, source: Source, kind: str) -> None:
        self.source, self._run_workers = source, RUNNERS[kind]
        self.names: dict[str, Any] = {"__name__": __name__}
        self._file = str(ROOT / source.path)
        self._tree = ast.parse(source.code)
        self._pending = ast.parse(source.preamble).body + self._tree.body
        self._raced: set[int] = set()  # the lines that several workers of one race have run

    def __getitem__(self, name: str) -> Any:
        return self.names[name]

    def _find(self, first: str, last: str | None = None) -> list[ast.stmt]:
        lines = self.source.code.splitlines()
        for node in ast.walk(self._tree):
            body = node.body if isinstance(getattr(node, "body", None), list) else []
            texts = [lines[each.lineno - 1].lstrip() for each in body]
            for start in (n for n, text in enumerate(texts) if text.startswith(first)):
                for end in range(start, len(body)):
                    if texts[end].startswith(last or first):
                        return body[start : end + 1]
        raise AssertionError(f"{self.source.path} has no statements from {first!r} to {last!r}")

    def _compile(self, statements: list[ast.stmt]) -> Any:
        flags = ast.PyCF_ALLOW_TOP_LEVEL_AWAIT
        return compile(ast.Module(statements, []), self._file, "exec", flags, dont_inherit=True)

    def run(self, until: str | None = None) -> None:
        """Continue the page alone, up to a statement or to the end of the example."""
        line = self._find(until)[0].lineno if until else sys.maxsize
        while self._pending and self._pending[0].end_lineno < line:
            exec(self._compile([self._pending.pop(0)]), self.names)

    def step(self, first: str, last: str | None = None) -> Callable[..., Any]:
        """Return a function that runs these statements, with its keywords as further variables.

        It returns the printed lines, or a coroutine if the statements await. Its assignments are
        private to each call, or go to the dict that is its positional argument.
        """
        code = self._compile(self._find(first, last))

        def call(names: dict[str, Any] | None = None, /, **more: Any) -> Any:
            printed: list[str] = []
            names = dict(self.names) if names is None else names
            names.update({"print": lambda *words: printed.append(" ".join(map(str, words)))} | more)
            return eval(code, names) or printed

        return call

    def prepare(self, first: str, last: str | None = None) -> Callable[..., Any]:
        """Run the page up to these statements, and return their `step`."""
        self.run(until=first)
        return self.step(first, last)

    def inline(self, after: str, target: object) -> Callable[..., Any]:
        """Return a function that evaluates the code span that follows a text, on an object."""
        span = re.search(rf"{re.escape(after)}[^`]*`([^`]+)`", self.source.text)
        assert span, f"{self.source.path} has no code after {after!r}"
        code = compile(f"target.{span[1]}", self._file, "eval")
        return lambda **names: eval(code, names | {"target": target})

    def race(self, work: Callable[[], list[Any] | None], rounds: int = ROUNDS) -> list[Any]:
        """Call a function repeatedly in each worker, and return the items of all its results.

        Workers pause at each line of the example, so that they interleave even on a single CPU.
        """

        def worker(number: int) -> tuple[list[Any], list[int]]:
            lines, pauses, previous = set(), random.Random(number), sys.gettrace()

            def trace(frame: FrameType, event: str, argument: object) -> Any:
                is_library = frame.f_globals.get("__name__", "").startswith("velocity")
                if is_library or not frame.f_code.co_filename.startswith(self._file):
                    return None
                lines.add(frame.f_lineno)
                time.sleep(pauses.uniform(0, 0.001))
                return trace

            sys.settrace(trace)
            try:
                return [item for _ in range(rounds) for item in work() or ()], list(lines)
            finally:
                sys.settrace(previous)

        results, lines = zip(*self._run_workers(worker, WORKERS))
        workers = Counter(line for each in lines for line in each)
        self._raced.update(line for line, count in workers.items() if count > 1)
        return [item for each in results for item in each]

    def check_raced(self) -> None:
        """Fail unless several workers ran each call that implies safety under concurrency."""
        assert self._raced, "no code of the example ran in several workers"
        lines = enumerate(self.source.code.splitlines(), 1)
        missed = [
            f"{n}: {line}" for n, line in lines if CALLS.search(line) and n not in self._raced
        ]
        assert not missed, f"these lines of {self.source.path} were not raced: {missed}"
