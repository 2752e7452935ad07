"""One workflow on three server processes, whose leader is killed midway.

VELOCITY_TEST_TASKS is its size. `make large-workflow` runs 20,000 tasks.
"""

import os
import threading
import time
from collections import Counter
from concurrent.futures import ThreadPoolExecutor
from contextlib import closing

import pytest

from bench.colonyos.client import ErrorReply
from support.colonyos.clustered_site import ClusteredSite, start_site
from support.colonyos.failover_load import FailoverClient, Outcome
from support.colonyos.sites import COLONY, spec
from support.seeds import SEED
from support.waiting import DEADLINE, attempts, eventually
from velocity.colonyos import RUNNING, SUCCESS, WorkflowSpec

TASKS = int(os.environ.get("VELOCITY_TEST_TASKS", "200"))
EXECUTORS, CHAIN = 6, 4
HERE = {"colonyname": COLONY}

pytestmark = [pytest.mark.slow, pytest.mark.timeout(5 * DEADLINE + TASKS / 5)]


def dependencies() -> dict[str, list[str]]:
    """One task fans out to chains, and the last one waits for all of them."""
    count = TASKS - 2
    chains = {str(n): [str(n - 1) if n % CHAIN else "first"] for n in range(count)}
    ends = [str(min(n + CHAIN, count) - 1) for n in range(0, count, CHAIN)]
    return {"first": [], **chains, "last": ends}


class Executors:
    """Threads that move between the servers. No task has a time limit, so none may be retried."""

    def __init__(self, site) -> None:
        self._site, self._ended = site, threading.Event()
        self._pool = ThreadPoolExecutor(EXECUTORS)
        self.received = []  # the name and input of each task, before it is closed
        self.closed = []

    def __enter__(self):
        identities = [self._site.add_executor(f"e{n}") for n in range(EXECUTORS)]
        self._runs = [self._pool.submit(self._run, *each) for each in enumerate(identities)]
        return self

    def __exit__(self, *_) -> None:
        self._ended.set()
        self._pool.shutdown()
        for run in self._runs:
            run.result(DEADLINE)

    def wait_for(self, count) -> None:
        """Wait until so many tasks are closed. The deadline applies to each."""
        while (before := len(self.closed)) < count:
            eventually(lambda: len(self.closed) > before or self._has_failed(), every=0.02)
            assert not self._has_failed()

    def _has_failed(self) -> bool:
        return any(run.done() for run in self._runs)

    def _run(self, number, identity) -> None:
        ports = list(self._site.ports.values())
        with closing(FailoverClient(ports, f"{SEED}/{number}", DEADLINE)) as client:
            while not self._ended.is_set():
                for process in self._assigned(client, identity):
                    assert (process["assignedexecutorid"], process["retries"]) == (identity.id, 0)
                    name = process["spec"]["nodename"]
                    self.received.append((name, process["in"] or []))
                    self._close(client, identity, process["processid"], name)
                    self.closed.append(name)

    def _assigned(self, client, identity) -> list[dict]:
        """An idle executor looks for the assignments whose replies were lost with a server."""
        try:
            return [client.call(identity, "assignprocess", timeout=1, **HERE)]
        except ErrorReply as error:
            assert error.status == 404, error
        running = client.call(identity, "getprocesses", state=RUNNING, count=100, **HERE)
        return [each for each in running or () if each["assignedexecutorid"] == identity.id]

    def _close(self, client, identity, id, name) -> None:
        outcomes = set()
        for _ in attempts(lambda: f"no server closes task {name}"):
            try:
                outcome, _ = client.attempt(identity, "closesuccessful", processid=id, out=[name])
            except ErrorReply as error:
                assert Outcome.UNKNOWN in outcomes, error  # an earlier attempt has closed it
                return
            if outcome is Outcome.ACKNOWLEDGED:
                return
            outcomes.add(outcome)


def test_a_workflow_finishes_while_the_leader_is_killed(tmp_path):
    parents = dependencies()
    specs = [spec(nodename=name, conditions={"dependencies": its}) for name, its in parents.items()]
    workflow = WorkflowSpec.from_dict({"functionspecs": specs, **HERE}).to_dict()  # all fields
    with ClusteredSite(tmp_path) as site:
        start_site(site)
        with Executors(site) as executors:
            start = time.monotonic()
            graph = site.call_at(
                site.followers()[0], site.user, "submitworkflowspec", spec=workflow
            )
            print(f"submitted {TASKS} tasks in {time.monotonic() - start:.1f} s")
            leader = site.leader()
            executors.wait_for(TASKS // 3)
            site.kill(leader)
            print(f"killed the leader after {len(executors.closed)} tasks")
            executors.wait_for(TASKS // 2)
            site.start(leader)
            executors.wait_for(TASKS)
            print(f"finished after {time.monotonic() - start:.1f} s")

        assert Counter(name for name, _ in executors.received) == dict.fromkeys(parents, 1)
        earlier = set()
        for name, input in executors.received:
            assert input == parents[name] and earlier.issuperset(input), f"{name} ran too early"
            earlier.add(name)
        for server in site.processes:
            id = graph["processgraphid"]
            found = site.ensure_at(server, site.user, "getprocessgraph", processgraphid=id)
            assert (found["state"], len(found["nodes"])) == (SUCCESS, TASKS)
            counts = site.ensure_at(server, site.user, "getcolonystats", **HERE)
            assert counts["successfulprocesses"] == TASKS
