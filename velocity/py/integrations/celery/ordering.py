"""The order in which a consumer's queues are served, as kombu's `queue_order_strategy` names it."""

from collections.abc import Iterator

import velocity

STRATEGIES = "round_robin", "priority", "sorted"


class QueueOrder:
    def __init__(self, messages: velocity.Queue, strategy: str) -> None:
        self._messages, self._strategy = messages, strategy
        self._served: set[str] = set()  # the topics that have had their turn in this round

    def claim(self, count: int, topics: list[str]) -> Iterator[velocity.Job]:
        """Claim up to `count` jobs."""
        if self._strategy == "round_robin" and len(topics) > 1:
            return self._round_robin(count, topics)
        return self._in_order(count, sorted(topics) if self._strategy == "sorted" else topics)

    def _in_order(self, count: int, topics: list[str]) -> Iterator[velocity.Job]:
        for topic in topics:
            yield from (jobs := self._messages.claim_many(count, topic))
            if not (count := count - len(jobs)):
                return

    def _round_robin(self, count: int, topics: list[str]) -> Iterator[velocity.Job]:
        """A job takes at most two claims, however many topics are empty."""
        while count:
            waiting = [topic for topic in topics if topic not in self._served]
            if waiting and (job := self._messages.claim(waiting)) is not None:
                self._served.add(job.topic)
                count -= 1
                yield job
            elif self._served:
                self._served.clear()
            else:
                return
