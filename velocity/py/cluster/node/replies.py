"""Delivery of replies to the threads, tasks and clients that have called a node."""

import threading
from collections.abc import Callable, Iterable

from velocity._core.engine import SocketServer
from velocity._core.waiting import PendingRequest, WakeQueue, answer_calls, wake_tasks
from velocity.py.cluster.state.replica import Failure, Reply
from velocity.py.rpc.deadline import Caller
from velocity.py.rpc.dispatch import reply_of


class ClientRequest(PendingRequest):
    """A request that may be made for a client."""

    __slots__ = ("caller",)
    caller: Caller


class Replies:
    """Delivers at most one reply to each call; the first one wins. Thread-safe."""

    def __init__(self, on_all_awake: Callable[[], object]) -> None:
        """`on_all_awake` is called when all threads that received a reply are running."""
        self.waiters = WakeQueue(on_all_awake)
        self._lock = threading.Lock()  # guards PendingRequest.answered

    def deliver(self, calls: Iterable[PendingRequest], replies: Iterable[Reply]) -> None:
        """Deliver replies, grouped by server or event loop."""
        with self._lock:
            places = answer_calls(calls, replies)
        for place, answered in places.items():
            if place is None:
                self.waiters.wake([call.request for call in answered])
            elif isinstance(place, SocketServer):
                for call in answered:
                    call.request.answer_later(*encode_reply(call.reply))
                place.flush()
            else:
                wake_tasks(place, [call.request for call in answered])


def encode_reply(reply: Reply) -> tuple[int, bytes]:
    """Return the frame kind and the payload that send `reply` to a client."""
    return reply_of(reply.error, failed=True) if type(reply) is Failure else reply_of(reply)
