"""The thread that enqueues the occurrences of schedules while no claim does.

It also brings schedules forward after the clock has been set back.
"""

import math
import threading
import time
import weakref
from collections.abc import Callable

from velocity._core.engine import new_job_id
from velocity._core.errors import DatabaseClosedError, NotFoundError, VelocityError
from velocity._core.limits import Limits
from velocity._core.loggers import logger
from velocity.py.api.queue.arguments import SECOND
from velocity.py.api.queue.documents import RESERVED
from velocity.py.api.queue.outages import Outage
from velocity.py.api.queue.schedules import enqueue_due, follow_clock
from velocity.py.api.queue.state import Backoff, QueueState
from velocity.py.runtime.threads import released_on_fork

REVIEW_INTERVAL = 10.0  # seconds between two comparisons of all schedules with the clock
REVIEW_SHARE = 0.01  # of the time: many schedules lengthen the interval
REVIEW_INTERVAL_MAX = 60.0

_kept: weakref.WeakKeyDictionary[QueueState, Timer] = weakref.WeakKeyDictionary()
_latest: weakref.WeakKeyDictionary[QueueState, threading.Thread] = weakref.WeakKeyDictionary()
_lock = released_on_fork(threading.Lock())


class Timer:
    """Waits for a topic that has no jobs. Such a wait ends only when something falls due."""

    def __init__(self, state: QueueState) -> None:
        limits = Limits()
        self.stop: Callable[[], None] = limits.cancel
        # Under gevent this is a greenlet, which may use the program's connections.
        self.thread = threading.Thread(
            target=_run, args=(state, limits), name="velocity-schedules", daemon=True
        )
        self.thread.start()
        _latest[state] = self.thread


def has_timer(state: QueueState) -> bool:
    """Return whether the latest timer of a queue is running, which may be that of a worker."""
    return (thread := _latest.get(state)) is not None and thread.is_alive()


def keep_timer(state: QueueState) -> None:
    """Run one timer for a queue, until its database handle is closed or garbage collected."""
    with _lock:
        if state not in _kept or not _kept[state].thread.is_alive():
            _kept[state] = timer = Timer(state)
            weakref.finalize(state.db(), timer.stop)


def _run(state: QueueState, limits: Limits) -> None:
    action = f"run the schedules of {state.jobs.name!r}"
    outage, backoff, unused = Outage(action), Backoff(), [RESERVED + new_job_id()]
    review_at = 0.0  # on the monotonic clock
    try:
        while not limits.cancelled:
            try:
                store = state.store
                if (now := time.monotonic()) >= review_at:
                    review_at = now + REVIEW_INTERVAL  # also if it fails
                    follow_clock(store)
                    took = time.monotonic() - now
                    review_at = max(review_at, now + min(took / REVIEW_SHARE, REVIEW_INTERVAL_MAX))
                seconds = min(store.wait_slice, review_at - now)
                if state.interruptibly(limits, store.wait, unused, int(seconds * SECOND)):
                    state.promote()
                    if store.wait(unused, 0) and not enqueue_due(store):
                        backoff.pause(math.inf)
                outage.end()
            except VelocityError as error:
                if not limits.cancelled:
                    time.sleep(outage.delay_after(error))
    except DatabaseClosedError, NotFoundError:
        pass
    except VelocityError as error:
        logger.error("cannot %s in this process: %s", action, error)
