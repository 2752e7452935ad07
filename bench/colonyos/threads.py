"""Eight workers as threads of one program."""

import threading

from bench.colonyos.interface import WORKERS, Side
from bench.colonyos.spans import Span, assign_many, combine


class ThreadWorkers:
    """Threads that share one database."""

    def __init__(self, side: Side) -> None:
        self._side = side

    def run(self, calls: int) -> tuple[float, list[float]]:
        """Return the total seconds, and the seconds of each call."""
        spans: list[Span] = []
        ready = threading.Barrier(WORKERS)

        def work(number: int) -> None:
            ready.wait()
            spans.append(assign_many(self._side, number, calls))

        threads = [threading.Thread(target=work, args=(number,)) for number in range(WORKERS)]
        for thread in threads:
            thread.start()
        for thread in threads:
            thread.join()
        return combine(spans)
