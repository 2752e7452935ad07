"""Calls that wait for a node, and how threads, tasks and clients get their replies."""

from __future__ import annotations

import math
import threading
from collections import defaultdict
from collections.abc import Callable, Iterable
from typing import Any

from velocity._core.waiting import Line, Wait
from velocity.py.cluster.replica import Failure, Reply
from velocity.py.futures import finish_futures
from velocity.py.server.calls import reply_of
from velocity.py.server.served import Served


class Call:
    """what: the bytes of a write, the document that a read is about, or a count of copies.
    place: the connection or the event loop that it came by, with its request's number or its
    future. None: a thread waits on `request`, and looks at the time itself. until: by the node's
    clock."""

    __slots__ = ("answered", "place", "reply", "request", "until", "what")
    reply: Reply

    def __init__(self, what: Any, place: Any, request: Any, until: float = math.inf) -> None:
        self.what = what
        self.place = place
        self.request = request
        self.until = until
        self.answered = False


class Replies:
    """Gives each call one reply, the first. Any thread."""

    def __init__(self, awake: Callable[[], object]) -> None:
        """awake: called when all threads that got theirs run."""
        self.line = Line(awake)
        self._lock = threading.Lock()  # of `answered`

    def give(self, calls: Iterable[Call], replies: Iterable[Reply]) -> None:
        """Those of one place go together."""
        places: defaultdict[Any, list[Call]] = defaultdict(list)
        with self._lock:
            for call, reply in zip(calls, replies):
                if not call.answered:
                    call.reply = reply
                    call.answered = True
                    places[call.place].append(call)
        for place, there in places.items():
            if place is None:
                waits: list[Wait] = [call.request for call in there]
                self.line.wake(waits)
            elif isinstance(place, Served):
                for call in there:
                    place.owe(call.request, *answer_of(call.reply))
                place.flush()
            else:
                finish_futures(place, [(call.request, call.reply) for call in there])


def answer_of(reply: Reply) -> tuple[int, bytes]:
    """The kind of the frame that tells it to a client, and its payload."""
    return reply_of(reply.error, failed=True) if type(reply) is Failure else reply_of(reply)
