"""A seeded sequence of all calls of a queue. Whatever they do, it can be drained afterwards."""

from collections import Counter, deque
from typing import Any

from velocity._core.errors import CorruptionError, StorageError, VelocityError
from velocity.py.api.collection import Collection
from velocity.py.api.database import VelocityDB
from velocity.py.api.queue.job import Job
from velocity.py.api.queue.queue import Queue
from velocity.py.tools.simulation.arguments import JOBS, NATIVE, Arguments
from velocity.py.tools.simulation.extremes import UNSUPPORTED
from velocity.py.values.clock import now

TASKS = "tasks"
HELD_MAX = 8  # older claims are abandoned
# The methods of Queue that are not drawn, because they wait in real time.
EXEMPT = "listener", "wait", "work"

_VALUES: dict[str, tuple[Any, ...]] = {
    "body": (None, 1, "text", {"a": [1.5]}, [], bytes(20_000), UNSUPPORTED[0], {"a": {1}}, NATIVE),
    "id": tuple(f"j{n}" for n in range(8)),
    "topic": ("a", "b", "default"),
    "topics": (None, "a", ["b", "default"]),
    "key": ("k", "k", "l"),
    "name": ("s", "t"),
    "state": ("delayed", "ready", "held", "done", "dead"),
    **dict.fromkeys(("priority", "count", "max_attempts", "key_limit"), (1, 1, 2, 5)),
    **dict.fromkeys(("delay", "backoff", "keep", "keep_dead"), (0, 0.05, 1, 30)),
    **dict.fromkeys(("ttl", "every"), (0.5, 5, 60)),
    **dict.fromkeys(("lease", "time_limit"), (20, 60)),
    **dict.fromkeys(("replace", "running", "keep_position"), (True, True, False)),
}
_VALUES["result"] = _VALUES["error"] = _VALUES["body"]
_VALUES["bodies"] = [1, 2, 3], [bytes(20_000)] * 2, []
_OF_A_PUT = "topic priority delay ttl key"

# By method: its relative frequency, its required parameters and its optional ones.
OF_A_QUEUE = {
    "put": (12, "body id replace", _OF_A_PUT),
    "put_many": (3, "bodies", _OF_A_PUT),
    "claim": (8, "", "topics lease"),
    "claim_many": (6, "count", "topics lease"),
    "done_many": (2, "", "result"),
    "configure": (3, "", "lease max_attempts backoff time_limit keep keep_dead key_limit"),
    "schedule": (2, "name body every", "topic priority key"),
    "unschedule": (1, "name", ""),
    "resume": (3, "", "topic"),
    "list": (1, "", "state topic"),
    "cancel": (3, "id running", ""),
    **dict.fromkeys(("get", "revive"), (2, "id", "")),
    **dict.fromkeys(("pause", "paused", "purge", "counts", "oldest_age"), (1, "", "topic")),
    **dict.fromkeys(("settings", "schedules", "paused_topics", "topics"), (1, "", "")),
}
OF_A_JOB = {
    "done": (2, "", "result"),
    "retry": (4, "", "delay error"),
    "fail": (2, "", "error"),
    "release": (2, "", "keep_position delay"),
    "extend": (2, "", "lease"),
}
CALLS = {
    **OF_A_QUEUE,
    **OF_A_JOB,
    "transaction": (5, "body", f"id {_OF_A_PUT}"),
    "jobs": (3, "", ""),
}


def through(queue: Queue, job: Job) -> Job:
    """Return a job for the node of `queue`, which need not be the one that has claimed it."""
    return job if job._state is queue._state else queue.job(job.receipt)


class QueueWorkload:
    """Creates the queue. `completed` has the number of calls that have returned, by method."""

    def __init__(self, db: VelocityDB, seed: int) -> None:
        db.queue(TASKS)
        self._arguments = Arguments(seed)
        self._names = self._arguments.shuffled([n for n in CALLS for _ in range(CALLS[n][0])])
        self._held: deque[Job] = deque(maxlen=HELD_MAX)
        self.completed: Counter[str] = Counter()

    def call(self, db: VelocityDB) -> None:
        """Make the next call. Only errors that indicate a damaged node are raised."""
        a, name = self._arguments, next(self._names)
        _, required, optional = CALLS[name]
        chosen = [*required.split(), *(each for each in optional.split() if a.flag())]
        kwargs = {each: a.one_of(*_VALUES[each]) for each in chosen}
        if name == "schedule" and a.flag():
            kwargs.update(every=None, cron="* * * * *", timezone=a.one_of(None, "Asia/Kolkata"))
        elif "delay" in kwargs and name not in OF_A_JOB and a.flag():  # these times tie
            kwargs.update(delay=None, at=round(now().timestamp(), -1))
        try:
            if self._held or name not in OF_A_JOB:
                a.call(lambda **given: self._invoke(db, name, given), (), kwargs)
                self.completed[name] += 1
        except CorruptionError, StorageError:
            raise
        except VelocityError:
            pass

    def _invoke(self, db: VelocityDB, name: str, kwargs: dict[str, Any]) -> None:
        queue = db.queue(TASKS)
        if name == "claim":
            self._held.extend(filter(None, [queue.claim(renew=False, **kwargs)]))
        elif name == "claim_many":
            self._held.extend(queue.claim_many(renew=False, **kwargs))
        elif name == "done_many":
            jobs = self._some_jobs(queue, 3)
            queue.done_many(jobs, [kwargs.get("result")] * len(jobs))
        elif name == "transaction":
            with db.transaction() as transaction:
                for job in self._some_jobs(queue, self._arguments.one_of(0, 1, 2)):
                    transaction.done(job, kwargs["body"])
                transaction.enqueue(queue, **kwargs)
                transaction.put(JOBS, self._arguments.id(), self._arguments.fields())
        elif name == "jobs":
            self._edit(queue._jobs)
        else:
            for target in self._some_jobs(queue, 1) if name in OF_A_JOB else [queue]:
                getattr(target, name)(**kwargs)

    def _edit(self, jobs: Collection) -> None:
        """Change jobs as documents. The next job of a key must still start."""
        a = self._arguments
        filter = {name: a.one_of(*_VALUES[name]) for name in ("state", a.one_of("key", "topic"))}
        a.one_of(
            lambda: jobs.delete(a.one_of(*_VALUES["id"])),
            lambda: jobs.delete_where(filter, limit=a.limit()),
            lambda: jobs.update_where(filter, {"priority": 2}),
            lambda: jobs.find_one_and_update(filter, {"body": 0}, ttl=0.5),
        )()

    def _some_jobs(self, queue: Queue, most: int) -> list[Job]:
        """Some stay in the list, and so are settled again."""
        jobs = self._arguments.random.sample(self._held, min(most, len(self._held)))
        for job in jobs:
            if not self._arguments.flag():
                self._held.remove(job)
        return [through(queue, job) for job in jobs]

    def drain(self, db: VelocityDB) -> list[str]:
        """Complete the jobs that are ready, and return the ids of those that are unfinished."""
        queue = db.queue(TASKS, lease=60, keep=0)
        for topic in [None, *queue.paused_topics()]:
            queue.resume(topic)
        for schedule in queue.schedules():
            queue.unschedule(schedule.name)
        while any(queue.done_many(queue.claim_many(100, renew=False))):
            pass
        return [job.id for state in ("delayed", "ready", "held") for job in queue.list(state)]
