"""Runs the client processes on a deployment, and follows their journal."""

import json
import subprocess
import sys
import time
from collections import Counter, defaultdict

from support.cluster.deployment import environment_for, retried
from support.cluster.scheduler import client
from support.cluster.scheduler.audit import violations
from support.cluster.scheduler.client import COLLECTIONS, FENCED, LOCK_NAMES, REPORTS, TRANSFERS
from support.processes.programs import Program
from support.waiting import attempts

PROGRESS = "accepted", TRANSFERS, REPORTS, "increment"
POLL = 0.2  # seconds


class Traffic:
    """`options` are attributes of each Client."""

    def __init__(self, nodes, **options):
        self._nodes, self._options, self._started = nodes, options, 0
        self.clients, self.events = {}, defaultdict(list)
        self._counts = Counter()  # by client and kind of event
        self._journal, self._position = nodes.directory / "events.jsonl", 0
        self._journal.touch()
        with nodes.connect() as db:
            for name in COLLECTIONS:
                db.create_collection(name, consistency="strong")
            db[FENCED].put_many((name, {"fence": 0, "n": 0}) for name in LOCK_NAMES)

    def __enter__(self):
        return self

    def __exit__(self, *error):
        for name in list(self.clients):
            self.kill(name)

    def start(self, python=sys.executable, **options):
        """Start a client. Each prefers another node."""
        self._started += 1
        name, addresses = f"c{self._started}", list(self._nodes.addresses.values())
        first = self._started % len(addresses)
        options |= {"name": name, "journal": str(self._journal)}
        options["addresses"] = addresses[first:] + addresses[:first]
        with open(self._nodes.directory / f"{name}.log", "a") as log:
            self.clients[name] = Program(
                [python, client.__file__, json.dumps(self._options | options)],
                env=environment_for(python),
                stdin=subprocess.PIPE,
                stderr=log,
                text=True,
            )

    def kill(self, name):
        self.clients[name].kill()
        self.clients.pop(name).communicate()

    def _read_journal(self):
        with self._journal.open("rb") as journal:
            journal.seek(self._position)
            *lines, _ = journal.read().split(b"\n")
        for line in lines:
            self._position += len(line) + 1
            name, kind, *values = json.loads(line)
            self.events[kind].append(values)
            self._counts[name, kind] += 1

    def _wait_until_none(self, missing):
        for _ in attempts(lambda: f"still waiting for {missing()}"):
            for name, process in (self.clients | self._nodes.processes).items():
                assert process.poll() is None, f"{name} has exited"
            self._read_journal()
            if not missing():
                return
            time.sleep(POLL)

    def _wait_for(self, kinds, before):
        expected = {(name, kind) for name in self.clients for kind in kinds}
        self._wait_until_none(lambda: expected - (self._counts - before).keys())

    def wait_for_progress(self):
        """Wait until each client has succeeded with each kind of work."""
        self._read_journal()
        self._wait_for(PROGRESS, self._counts.copy())

    def _drain(self):
        def unfinished():
            transfers, reports = (db.queue(name).counts() for name in (TRANSFERS, REPORTS))
            return Counter(transfers) + Counter(reports | {"done": 0})

        for process in self.clients.values():
            print(file=process.stdin, flush=True)
        self._wait_for(["draining"], Counter())
        with self._nodes.connect() as db:
            # Counts are not a snapshot, so one reading can miss a job.
            self._wait_until_none(lambda: retried(unfinished) or retried(unfinished))
            for name, process in self.clients.items():
                process.communicate()
                assert process.returncode == 0, f"{name} has failed"
            assert not retried(unfinished)
        self._read_journal()

    def finish(self):
        """Drain the queues, stop the clients and audit every node."""
        self._drain()
        nodes, stored = self._nodes, {}
        nodes.wait_until_replicas_agree()
        for collection in *COLLECTIONS, TRANSFERS, REPORTS:
            first, *others = (nodes.contents(name, collection) for name in nodes.addresses)
            assert all(each == first for each in others), f"the replicas of {collection} differ"
            stored[collection] = {id: fields for id, (_, fields) in first.items()}
        found = list(violations(self.events, stored))
        assert not found, "\n".join(found)
