"""One cluster node, with worker threads that claim and finish jobs.

The node reports to its parent on standard output, one line per event: `ready`, `done JOB LEADER`
for each acknowledged job, and `end` when no jobs are left. It shuts down when its standard input
is closed.
"""

import sys
import threading

from velocity import BatchOperation, ClusterConfig, Compare, Config, UnavailableError, VelocityDB


def report(*words: object) -> None:
    sys.stdout.write(" ".join(map(str, words)) + "\n")
    sys.stdout.flush()


class Worker(threading.Thread):
    """Claims and finishes one job at a time.

    A running job records the name of its worker. After a restart, or a call with an unknown
    outcome, the worker looks up its unfinished job by that name.
    """

    def __init__(self, db: VelocityDB, name: str) -> None:
        super().__init__(name=name, daemon=True)
        self._db, self._jobs = db, db["jobs"]

    def run(self) -> None:
        mine = {"state": "running", "worker": self.name}
        idle = False  # True if this worker is known to hold no claim
        while True:
            try:
                job = None if idle else self._jobs.find_one(mine)
                if job is None:
                    claim = {"$set": mine, "$inc": {"claims": 1}}
                    job = self._jobs.find_one_and_update({"state": "waiting"}, claim)
                if job is None:
                    return
                self._finish(job.id)
                idle = True
            except UnavailableError:  # during a failover: the write may or may not be applied
                idle = False

    def _finish(self, id: str) -> None:
        """Mark the job as done and record its run, atomically."""
        mine = {"state": "running", "worker": self.name}
        finished = self._db.transact(
            compare=[Compare("jobs", id, fields=mine)],
            then=[
                BatchOperation("update", "jobs", id, {"state": "done"}),
                BatchOperation("insert", "runs", id, {"worker": self.name}),
            ],
        )
        if finished.succeeded:
            report("done", id, self._db.cluster.leader())


def main(name: str, directory: str, workers: str, *addresses: str) -> None:
    """Run a node. `addresses` has NAME=HOST:PORT for every node, including this one."""
    peers = dict(each.split("=") for each in addresses)
    listen = peers.pop(name)
    with VelocityDB(Config(directory, cluster=ClusterConfig(name, listen, peers))) as db:
        report("ready")
        sys.stdin.readline()  # wait until the parent has created the collections
        threads = [Worker(db, f"{name}-{number}") for number in range(int(workers))]
        for thread in threads:
            thread.start()
        for thread in threads:
            thread.join()
        report("end")
        sys.stdin.read()


if __name__ == "__main__":
    main(*sys.argv[1:])
