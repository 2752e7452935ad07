"""Ranges: the ids that a pass has yet to read, divided among threads.

A pass begins as one range. While a thread is idle, a range is split in the middle of its first and
last id. That needs no statistics, and further splits correct an uneven one.
"""

import time
from collections.abc import Callable, Iterable
from concurrent.futures import FIRST_COMPLETED, Executor, Future, wait
from dataclasses import dataclass

from velocity.py.api.collection import Collection
from velocity.py.tools.copying import pages

Bounds = tuple[bytes, bytes | None]  # low <= id < high, in UTF-8

EVERYTHING: list[Bounds] = [(b"", None)]
SPLIT_AFTER = 2  # pages; a shorter range is not worth the reads that split it


@dataclass(eq=False)
class _Range:
    low: bytes
    high: bytes | None
    size: int  # of the next page
    pages: int = 0  # read since the last split


class Ranges:
    def __init__(
        self, source: Collection, target: Collection, bounds: Iterable[Bounds], threads: int
    ) -> None:
        self._source, self._target, self._threads = source, target, threads
        self._ranges = [_Range(low, high, pages.PAGE_FIRST) for low, high in bounds]

    @property
    def bounds(self) -> list[Bounds]:
        return [(each.low, each.high) for each in self._ranges]

    def __contains__(self, id: str) -> bool:
        key = id.encode()
        return any(
            each.low <= key and (each.high is None or key < each.high) for each in self._ranges
        )

    def advance[T](
        self,
        pool: Executor,
        seconds: float,
        work: Callable[[pages.Page], T],
        record: Callable[[T], bool],
    ) -> None:
        """Run `work` on pages in threads, and pass each result to `record` in this one.

        Only a recorded page is done, so the call can be repeated after an error. It ends early if
        `record` returns False. No page is being read or written when it returns.
        """

        def run(part: _Range) -> tuple[T, bytes | None, int]:
            page = pages.Page.read(self._source, self._target, part.low, part.high, part.size)
            return work(page), page.end, page.next_size

        deadline, continues = time.monotonic() + seconds, True
        running: dict[Future[tuple[T, bytes | None, int]], _Range] = {}
        try:
            while running or (continues and self._ranges):
                if continues:
                    for part in self._idle(list(running.values())):
                        running[pool.submit(run, part)] = part
                for future in wait(running, return_when=FIRST_COMPLETED).done:
                    part = running.pop(future)
                    result, end, part.size = future.result()
                    continues &= record(result) and time.monotonic() < deadline
                    if end is None or end == part.high:
                        self._ranges.remove(part)
                    else:
                        part.low, part.pages = end, part.pages + 1
        finally:
            wait(running)

    def _idle(self, busy: list[_Range]) -> list[_Range]:
        """Return a range for each idle thread, as far as there are any."""
        for part in [each for each in self._ranges if each not in busy]:
            if len(self._ranges) < self._threads and part.pages >= SPLIT_AFTER:
                if middle := _middle(self._source, part):
                    self._ranges.append(_Range(middle, part.high, part.size))
                    part.high = middle
                part.pages = 0
        return [each for each in self._ranges if each not in busy][: self._threads - len(busy)]


def _middle(source: Collection, part: _Range) -> bytes | None:
    """Return a bound above the first id of a range and not above its last, if it has two."""
    first, last = (
        str(next(source._backend.scan(source, part.low, part.high, reverse, 1, True), "")).encode()
        for reverse in (False, True)
    )
    if not b"" < first < last:
        return None
    at = next((n for n, byte in enumerate(first) if byte != last[n]), len(first))
    return last[:at] + bytes([((first + b"\0")[at] + last[at] + 1) // 2])
