"""Times whole functions in interleaved rounds."""

import time
from collections.abc import Callable, Mapping
from functools import partial
from typing import Any

from bench.harness.timing import WrongAnswerError, collector_off

Rounds = dict[str, list[float]]  # nanoseconds in each round, by name


def in_rounds(blocks: dict[str, Callable[[], float]], rounds: int) -> Rounds:
    """Return the results of interleaved blocks, after a warm-up."""
    results = [{name: block() for name, block in blocks.items()} for _ in range(rounds + 1)]
    return {name: [each[name] for each in results[1:]] for name in blocks}


def interleaved(
    runs: Mapping[str, Callable[[], object]],
    rounds: int,
    calls: int = 1,
    clock: Callable[[], int] = time.process_time_ns,
    before: Callable[[str], object] = lambda name: None,
) -> Rounds:
    """Return the time per call of functions that each make *calls* calls.

    An untimed round comes first. *before* gets the name of each function before it runs.
    """

    def timed(name: str, run: Callable[[], object]) -> float:
        before(name)
        start = clock()
        run()
        return (clock() - start) / calls

    with collector_off():
        return in_rounds({name: partial(timed, name, run) for name, run in runs.items()}, rounds)


def for_each(call: Callable[[Any], object], arguments: list[Any]) -> Callable[[], None]:
    def run() -> None:
        for argument in arguments:
            call(argument)

    return run


def verify(subject: str, got: object, expected: object) -> None:
    if got != expected:
        raise WrongAnswerError(f"{subject}: expected {expected!r:.200}, got {got!r:.200}")
