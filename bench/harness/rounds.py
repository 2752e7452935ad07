"""Times whole functions in interleaved rounds."""

import time
from collections.abc import Callable, Mapping
from typing import Any

from bench.harness.timing import WrongAnswerError, collector_off

Rounds = dict[str, list[float]]  # nanoseconds in each round, by name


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
    found: Rounds = {name: [] for name in runs}
    with collector_off():
        for _ in range(rounds + 1):
            for name, run in runs.items():
                before(name)
                start = clock()
                run()
                found[name].append((clock() - start) / calls)
    return {name: times[1:] for name, times in found.items()}


def for_each(call: Callable[[Any], object], arguments: list[Any]) -> Callable[[], None]:
    def run() -> None:
        for argument in arguments:
            call(argument)

    return run


def verify(subject: str, got: object, expected: object) -> None:
    if got != expected:
        raise WrongAnswerError(f"{subject}: expected {expected!r:.200}, got {got!r:.200}")
