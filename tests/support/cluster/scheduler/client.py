"""A process that puts jobs, works on them and takes locks, each in a thread.

Usage: client.py OPTIONS_AS_JSON, with the attributes of Client.

It also runs under the previous release, so it imports nothing from the tests. It may be killed, so it
appends each event to the journal at once. The first line on stdin stops the producers, and the end
of stdin the rest.
"""

import contextlib
import dataclasses
import itertools
import json
import logging
import os
import random
import sys
import threading
import time
import traceback

import velocity

# A transfer is completed in the transaction of its effect. The effect of a report is its result.
TRANSFERS, REPORTS = "transfers", "reports"
EFFECTS, ACCOUNTS, KEYS, FENCED = COLLECTIONS = "effects", "accounts", "keys", "fenced"
ACCOUNT_IDS, LOCK_NAMES = [f"a{n}" for n in range(40)], ["first", "second"]
BATCH_MAX = 7
TIMEOUT = 4  # seconds; shorter than some faults, so that calls fail
IS_OLD = not hasattr(velocity.Queue, "work")


def is_expected(error):
    return isinstance(error, velocity.ConflictError) or hasattr(error, "outcome") or is_full(error)


def is_full(error):
    """Whether a cluster has refused a write for lack of disk space."""
    return isinstance(error, velocity.StorageError) and "reserve" in str(error)


@contextlib.contextmanager
def outlasting_faults():
    """Ignore the errors that a fault explains. Any other ends the process, also in a handler."""
    try:
        yield
    except Exception as error:
        if not is_expected(error):
            exit_with(error)


def exit_with(error):
    traceback.print_exception(error)
    os._exit(1)


@dataclasses.dataclass
class Client:
    name: str
    addresses: list[str]
    journal: str
    seed: int
    rate: float  # jobs per second
    lease: float

    holds: bool  # whether it holds one job and the lock of its name from start to end

    def __post_init__(self):
        self.draining, self.ended = threading.Event(), threading.Event()
        self.numbers, self.random = itertools.count(), random.Random(f"{self.seed} {self.name}")
        self.descriptor = os.open(self.journal, os.O_WRONLY | os.O_APPEND)

    def record(self, kind, *values):
        os.write(self.descriptor, f"{json.dumps([self.name, kind, *values])}\n".encode())

    def record_lease(self, name, holder, began):
        """The monotonic clock is the same in all processes."""
        now = time.monotonic()
        if not holder.lost:
            self.record("lease", name, holder.fence, began, now)

    def connect(self):
        self.db = velocity.connect(*self.addresses, timeout=TIMEOUT)
        self.transfers = self.db.queue(TRANSFERS, lease=self.lease, max_attempts=None)
        self.reports = self.db.queue(REPORTS, lease=self.lease, max_attempts=None, keep=None)

    # --- producers ---

    def produce(self):
        choose = self.random
        queue = choose.choice([self.transfers, self.reports, self.reports])
        count = choose.choice([1, choose.randint(1, BATCH_MAX)])
        options = {"delay": choose.choice([None, None, 0.3]), "priority": choose.randrange(3)}
        options["topic"] = choose.choice(["single", "batch"])
        if queue is self.transfers and choose.random() < 0.5:
            options["key"] = f"{self.name}/{choose.randrange(4)}"
        self.put(queue, count, **options)
        self.draining.wait(count / self.rate)

    def put(self, queue, count, **options):
        tokens = [f"{self.name}-{next(self.numbers):08}" for _ in range(count)]
        bodies = [
            {"token": it, "key": options.get("key"), "accounts": self.random.sample(ACCOUNT_IDS, 2)}
            for it in tokens
        ]
        self.record("sent", *tokens)
        try:
            if self.random.random() < 0.2:
                with self.db.transaction() as tx:
                    for body in bodies:
                        tx.enqueue(queue, body, **options)
            elif count == 1:
                queue.put(*bodies, **options)
            else:
                queue.put_many(bodies, **options)
        except velocity.UnavailableError as error:
            self.record(error.outcome, *tokens)
            if error.outcome == "unknown":
                self.settle(error, queue, tokens)
            raise
        except velocity.StorageError:
            self.record("not-applied", *tokens)
            raise
        self.record("accepted", *tokens)

    def settle(self, error, queue, tokens):
        """Record the final outcome of a put. A job leaves its queue only with its effect."""
        while not self.ended.wait(0.1):
            with outlasting_faults():
                self.db.cluster.settle(error)
                found = queue.jobs.find_one({"body.token": tokens[0]})
                found = found or self.db[EFFECTS].find_one({"token": tokens[0]})
                self.record("accepted" if found else "not-applied", *tokens)
                return

    # --- workers ---

    def transfer(self, *jobs):
        """Each run would store its own effect, so only `tx.done` keeps them from repeating."""

        def add(tx, collection, id, amount):
            total = (tx.get(collection, id) or {"n": 0})["n"] + amount
            tx.put(collection, id, {"n": total})
            return total

        def apply(tx):
            for job in jobs:
                for account, amount in zip(job.body["accounts"], (-1, 1)):
                    add(tx, ACCOUNTS, account, amount)
                turn = job.body["key"] and add(tx, KEYS, job.body["key"], 1)
                effect = {**job.body, "fence": job.fence, "turn": turn}
                tx.insert(EFFECTS, os.urandom(12).hex(), effect)
                tx.done(job)

        self.run_jobs(jobs)
        self.db.run_transaction(apply)
        for job in jobs:
            self.record(TRANSFERS, job.body["token"], job.fence)

    def run_jobs(self, jobs):
        """A few jobs take long enough to need a renewal."""
        began = time.monotonic()
        self.ended.wait(self.lease / 2 if self.random.random() < 0.01 else 0.01)
        for job in jobs:
            self.record_lease(job.body["token"], job, began)

    def handle_transfer(self, job):
        with outlasting_faults():
            if self.random.random() < 0.95:
                return self.transfer(job)
        job.retry(0.1)

    def handle_report(self, job):
        self.run_jobs([job])
        return job.fence

    def work(self, queue, handler):
        if not IS_OLD:
            queue.work(handler, topics="single", concurrency=3, stop=self.ended)
        elif job := queue.claim("single", wait=1):
            job.done(handler(job))

    def transfer_batch(self):
        if jobs := self.transfers.claim_many(3, "batch", wait=1):
            with contextlib.ExitStack() as stack:
                for job in jobs:
                    stack.callback(job.release)
                self.transfer(*jobs)

    def report_batch(self):
        if jobs := self.reports.claim_many(20, "batch", wait=1):
            self.run_jobs(jobs)
            if IS_OLD:
                done = [job.done(job.fence) for job in jobs]
            else:
                done = self.reports.done_many(jobs, [job.fence for job in jobs])
            for job in itertools.compress(jobs, done):
                self.record(REPORTS, job.body["token"], job.fence)

    # --- locks ---

    def increment(self):
        """Read and write a counter in two calls, which only the lock and its fence protect."""
        lock = self.db.lock(self.random.choice(LOCK_NAMES), lease=self.lease)
        if not lock.acquire(1):
            return
        try:
            began, update = time.monotonic(), self.db[FENCED].find_one_and_update
            not_superseded = {"_id": lock.name, "fence": {"$lte": lock.fence}}
            counter = update(not_superseded, {"fence": lock.fence})
            self.ended.wait(0.3)
            self.record_lease(lock.name, lock, began)
            if counter and update(not_superseded, {"n": counter["n"] + 1}):
                self.record("increment", lock.name, lock.fence, counter["n"] + 1)
        finally:
            lock.release()
        self.ended.wait(0.5)

    @contextlib.contextmanager
    def holding(self):
        self.put(self.transfers, 1, topic=self.name)
        job, lock = self.transfers.claim(self.name), self.db.lock(self.name, lease=self.lease)
        assert lock.acquire(0)
        yield
        assert not job.lost and not lock.lost
        self.transfer(job)
        assert lock.release()

    # --- threads ---

    def repeat(self, stop, step, *arguments):
        def run():
            while not stop.is_set():
                with outlasting_faults():
                    step(*arguments)
                    continue
                stop.wait(0.2)

        thread = threading.Thread(target=run)
        thread.start()
        return thread

    def run(self):
        self.connect()
        with self.db, contextlib.ExitStack() as threads:
            with self.holding() if self.holds else contextlib.nullcontext():
                producer = self.repeat(self.draining, self.produce)
                for step in (
                    [self.work, self.transfers, self.handle_transfer],
                    [self.work, self.reports, self.handle_report],
                    [self.transfer_batch],
                    [self.report_batch],
                    [self.increment],
                ):
                    threads.callback(self.repeat(self.ended, *step).join)
                threads.callback(self.ended.set)
                sys.stdin.readline()
                self.draining.set()
                producer.join()  # no deadline: the parent kills this process
            self.record("draining")
            sys.stdin.read()


if __name__ == "__main__":
    logging.basicConfig(format="%(asctime)s %(message)s")
    Client(**json.loads(sys.argv[1])).run()
