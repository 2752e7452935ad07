"""Queues the processes that enter a state, for those who have subscribed to it."""

from collections import OrderedDict
from collections.abc import Iterator
from contextlib import contextmanager
from http import HTTPStatus

from velocity._core.document import Document
from velocity.py.colonyos.constants import WAITING
from velocity.py.colonyos.server.protocol.errors import RequestError
from velocity.py.colonyos.server.waiting.feed import Feed, FeedCallbacks
from velocity.py.colonyos.server.waiting.waits import Wait
from velocity.py.records.change_event import ChangeEvent

QUEUED_MAX = 10_000  # processes per subscription
REMEMBERED_MAX = 50_000  # transitions, to recognize the changes that are none

Topic = tuple[str, str, int]  # a colony's name, an executor type and a state


class Subscriber:
    def __init__(self, wait: Wait) -> None:
        self.wait = wait
        self.queue: list[Document] = []
        self.error: RequestError | None = None  # follows the queue

    def put(self, process: Document) -> None:
        if self.wait.has_ended:
            return
        if len(self.queue) >= QUEUED_MAX:
            self.fail(
                HTTPStatus.TOO_MANY_REQUESTS,
                f"the subscriber is more than {QUEUED_MAX} processes behind. Subscribe again",
            )
        if self.error is None:
            self.queue.append(process)
            self.wait.wake()

    def fail(self, status: HTTPStatus, message: str) -> None:
        self.error = self.error or RequestError(status, message)
        self.wait.wake()


class ProcessSubscriber(Subscriber):
    """Follows one process, starting from a version that has been read."""

    def __init__(self, wait: Wait, process: Document, state: int) -> None:
        super().__init__(wait)
        self.id = process.id
        self.must_read = False  # the feed may have missed a change
        self._state, self._first_version = state, process.version
        self._transitions: set[int] = set()
        self.notice(process)

    def notice(self, process: Document | None) -> None:
        if process is None:
            self.fail(HTTPStatus.NOT_FOUND, f"process {self.id!r} has been removed")
        elif (
            process["state"] == self._state
            and process.version >= self._first_version
            and process["statesequence"] not in self._transitions
        ):
            self._transitions.add(process["statesequence"])
            self.put(process)

    def request_read(self) -> None:
        self.must_read = True
        self.wait.wake()


class Subscriptions:
    """Used only on the event loop."""

    def __init__(self, feed: Feed) -> None:
        self._feed = feed
        self._by_process: dict[str, set[ProcessSubscriber]] = {}
        self._by_topic: dict[Topic, set[Subscriber]] = {}
        self._reported: OrderedDict[tuple[str, int], None] = OrderedDict()
        feed.listeners.append(
            FeedCallbacks(
                lambda: bool(self._by_process or self._by_topic),
                lambda event: event.id in self._by_process or _topic(event) in self._by_topic,
                self._on_change,
                self._on_open,
                self._on_failure,
            )
        )

    @contextmanager
    def to_process(self, subscriber: ProcessSubscriber) -> Iterator[None]:
        self._feed.need()
        with _registered(self._by_process, subscriber.id, subscriber):
            if self._feed.is_open:
                subscriber.request_read()
            yield

    @contextmanager
    def to_topic(self, topic: Topic, subscriber: Subscriber) -> Iterator[None]:
        self._feed.need()
        with _registered(self._by_topic, topic, subscriber):
            yield

    def _on_change(self, event: ChangeEvent) -> None:
        process, topic = event.document, _topic(event)
        for follower in self._by_process.get(event.id, ()):
            follower.notice(process)
        if process is not None and topic in self._by_topic and self._is_new_transition(process):
            for subscriber in self._by_topic[topic]:
                subscriber.put(process)

    def _is_new_transition(self, process: Document) -> bool:
        transition = (process.id, process["statesequence"])
        if transition in self._reported:
            return False
        self._reported[transition] = None
        if len(self._reported) > REMEMBERED_MAX:
            self._reported.popitem(last=False)
        return True

    def _on_open(self) -> None:
        for followers in self._by_process.values():
            for follower in followers:
                follower.request_read()

    def _on_failure(self) -> None:
        for subscribers in self._by_topic.values():
            for subscriber in subscribers:
                subscriber.fail(
                    HTTPStatus.SERVICE_UNAVAILABLE,
                    "the server may have missed changes of processes. Subscribe again",
                )


def _topic(event: ChangeEvent) -> Topic | None:
    """A process with parents counts as waiting only once they have released it."""
    process = event.document
    if process is None or (process["state"] == WAITING and process["waitforparents"]):
        return None
    return process["colonyname"], process["executortype"], process["state"]


@contextmanager
def _registered[K, S](groups: dict[K, set[S]], key: K, subscriber: S) -> Iterator[None]:
    groups.setdefault(key, set()).add(subscriber)
    try:
        yield
    finally:
        groups[key].remove(subscriber)
        if not groups[key]:
            del groups[key]
