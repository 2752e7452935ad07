"""Clients that work on a colony while its servers fail, and the checks of what they were told."""

import itertools
import json
import random
import threading
from collections import Counter, defaultdict
from contextlib import closing, suppress
from datetime import UTC, datetime
from enum import Enum
from http.client import HTTPConnection, HTTPException

from bench.colonyos.client import Client, ErrorReply
from support.cluster.deployment import retried
from support.colonyos.sites import COLONY, spec
from support.waiting import DEADLINE, attempts, eventually, join
from velocity.colonyos import SUCCESS
from velocity.py.colonyos.serialization.json_time import read_time

EXECUTORS = 4
EXECUTION_TIME = 3  # seconds until a process whose assignment was lost is retried
PATIENCE = 2.0  # seconds until a client gives up on a server. It doubles until one replies
BACKLOG = 12  # unfinished processes at which the submitters wait, so a slow machine keeps up
PROGRESS = 12  # results that show a working cluster
DIAMOND = {"top": [], "left": ["top"], "right": ["top"], "bottom": ["left", "right"]}


class Outcome(Enum):
    """The values are how often the request may have taken effect."""

    ACKNOWLEDGED = (1,)
    NOT_APPLIED = (0,)
    UNKNOWN = (0, 1)


class FailoverClient:
    """Moves to another server after a failure, and now and then without one."""

    def __init__(self, ports, seed, patience=PATIENCE) -> None:
        self._ports, self._random = ports, random.Random(seed)
        self._patience = self._first_patience = patience
        self._client = None

    def close(self) -> None:
        if self._client is not None:
            self._client.close()
        self._client = None

    def attempt(self, identity, type, **fields):
        """Send a request once. Return its outcome and its reply."""
        if self._client is None or self._random.random() < 0.05:
            self.close()
            port = self._random.choice(self._ports)
            self._client = Client(HTTPConnection("127.0.0.1", port, timeout=self._patience))
        try:
            reply = self._client.call(identity, type, **fields)
        except (ErrorReply, OSError, HTTPException) as error:
            if isinstance(error, ErrorReply) and error.status != 503:
                raise
            self.close()
            if isinstance(error, TimeoutError):
                self._patience = min(2 * self._patience, DEADLINE / 4)
            no_effect = isinstance(error, ConnectionRefusedError) or "had no effect" in str(error)
            return Outcome.NOT_APPLIED if no_effect else Outcome.UNKNOWN, None
        self._patience = self._first_patience
        return Outcome.ACKNOWLEDGED, reply

    def call(self, identity, type, **fields):
        """Repeat a request until it is acknowledged."""
        for _ in attempts(lambda: f"no server answers {type}"):
            outcome, reply = self.attempt(identity, type, **fields)
            if outcome is Outcome.ACKNOWLEDGED:
                return reply


def job(funcname, token="", nodename="only", dependencies=()):
    limits = {"maxexectime": EXECUTION_TIME, "maxretries": -1}
    where = {"dependencies": list(dependencies)}
    return spec(conditions=where, funcname=funcname, nodename=nodename, args=[token], **limits)


def workflow(*specs):
    return {"colonyname": COLONY, "functionspecs": specs}


class Load:
    """Submitters and executors in threads, a generator, and a cron that is due every second."""

    def __init__(self, site, seed) -> None:
        self._site, self._seed = site, seed
        self._ending, self._ended = threading.Event(), threading.Event()
        self._threads, self._errors = [], []
        self._ignores_backlog = False
        self.outcomes = {"single": {}, "diamond": {}, "packed": {}}  # by token
        self.assignments = []  # the processes as the executors received them, and when
        self.results = []  # the process id and the output of each acknowledged close
        self._ticks = set()  # the ids of the cron's processes among the results
        self._cron = self._generator = None

    def __enter__(self):
        site = self._site
        executors = [site.add_executor(f"loaded{n}") for n in range(EXECUTORS)]
        named = {"colonyname": COLONY, "name": "loaded"}
        cron = {**named, "interval": -1, "cronexpression": "* * * * * *"}
        cron["workflowspec"] = json.dumps(workflow(job("tick") | {"priority": 1}))
        cron["waitforprevprocessgraph"] = True  # or its runs alone overload a slow machine
        site.ensure(site.user, "addcron", cron=cron)
        self._cron = site.ensure(site.user, "getcrons", colonyname=COLONY, count=1)[0]["cronid"]
        generator = {**named, "trigger": 3, "timeout": 1}
        generator["workflowspec"] = json.dumps(workflow(job("packed")))
        site.ensure(site.user, "addgenerator", generator=generator)
        (added,) = site.ensure(site.user, "getgenerators", colonyname=COLONY, count=1)
        self._generator = added["generatorid"]
        for kind in self.outcomes:
            self._start(self._submit, kind)
        for executor in executors:
            self._start(self._execute, executor)
        return self

    def __exit__(self, *_):
        self._ending.set()
        self._ended.set()
        for thread in self._threads:
            join(thread)

    def _client(self):
        ports = list(self._site.ports.values())
        return closing(FailoverClient(ports, f"{self._seed}/{len(self._threads)}"))

    def _start(self, work, argument) -> None:
        def run(opened):
            try:
                with opened as client:
                    work(client, argument)
            except BaseException as error:
                self._errors.append(error)

        self._threads.append(threading.Thread(target=run, args=(self._client(),)))
        self._threads[-1].start()

    def _submit(self, client, kind) -> None:
        for number in itertools.count():
            backlog = self._acknowledged() - (len(self.results) - len(self._ticks))
            if self._ending.wait(0.02):
                return
            if backlog >= BACKLOG and not self._ignores_backlog:
                continue
            token = f"{number:06}"
            if kind == "single":
                type, fields = "submitfuncspec", {"spec": job(kind, token)}
            elif kind == "diamond":
                jobs = (job(kind, token, *each) for each in DIAMOND.items())
                type, fields = "submitworkflowspec", {"spec": workflow(*jobs)}
            else:
                type, fields = "packgenerator", {"generatorid": self._generator, "arg": token}
            self.outcomes[kind][token] = client.attempt(self._site.user, type, **fields)[0]

    def _acknowledged(self) -> int:
        """Return about the number of processes that have been submitted."""
        sizes = {"single": 1, "diamond": len(DIAMOND), "packed": 1 / 3}
        return int(
            sum(
                size * list(self.outcomes[kind].values()).count(Outcome.ACKNOWLEDGED)
                for kind, size in sizes.items()
            )
        )

    def _execute(self, client, executor) -> None:
        while not self._ended.is_set():
            try:
                _, process = client.attempt(executor, "assignprocess", colonyname=COLONY, timeout=1)
            except ErrorReply as error:
                assert error.status == 404, error
                continue
            if process is None:
                self._ended.wait(0.02)
                continue
            assert process["assignedexecutorid"] == executor.id
            self.assignments.append(process | {"received": datetime.now(UTC)})
            # An abandoned request may close the process when its executor has it a second time.
            id, output = process["processid"], [f"{process['processid']}/{executor.id}"]
            try:
                client.call(executor, "closesuccessful", processid=id, out=output)
            except ErrorReply as error:
                assert error.status in (400, 403), error  # it has timed out
            else:
                self.results.append((id, output))
                if process["spec"]["funcname"] == "tick":
                    self._ticks.add(id)

    def _wait(self, condition, every):
        """Like eventually(), but fail as soon as a client has failed."""
        result = eventually(lambda: self._errors or condition(), every)
        if self._errors:
            raise self._errors[0]
        return result

    def wait_for_progress(self) -> None:
        """Wait for some more results, and for the cron."""
        results, ticks = len(self.results) + PROGRESS, len(self._ticks) + 1
        self._wait(lambda: len(self.results) >= results and len(self._ticks) >= ticks, 0.05)

    def wait_for_failures(self) -> None:
        """Wait until some more submissions have failed."""

        def failures():
            tally = self._tally()
            return tally[Outcome.NOT_APPLIED] + tally[Outcome.UNKNOWN]

        before, self._ignores_backlog = failures(), True
        self._wait(lambda: failures() >= before + 4, 0.05)
        self._ignores_backlog = False

    def _tally(self) -> Counter:
        return Counter(each for kind in self.outcomes.values() for each in list(kind.values()))

    def __str__(self) -> str:
        outcomes = {outcome.name: count for outcome, count in self._tally().items()}
        retries = sum(each["retries"] > 0 for each in self.assignments)
        return f"{outcomes}, {len(self.assignments)} assignments, of which {retries} are retries"

    def finish(self) -> list[dict]:
        """Stop submitting, wait until all processes have succeeded, and return them.

        The result includes any process that an abandoned request has added after that.
        """
        site = self._site
        self._ending.set()
        for thread in self._threads[: len(self.outcomes)]:
            join(thread)

        def stored():
            return retried(lambda: db["processes"].find({}, fields=["state"]))

        def has_finished():
            is_packed = not retried(lambda: db["generatorargs"].count())
            return is_packed and {each["state"] for each in stored()} == {SUCCESS}

        with self._client() as client, site.connect() as db:
            with suppress(ErrorReply):  # a repeated request finds no cron
                client.call(site.user, "removecron", cronid=self._cron)
            self._wait(has_finished, 0.3)
            self.__exit__()
            assert not self._errors
            return [client.call(site.user, "getprocess", processid=each.id) for each in stored()]


def check(load: Load, processes: list[dict]) -> None:
    """Assert that the final processes agree with every reply that a client received."""
    by_id = {each["processid"]: each for each in processes}
    by_function = defaultdict(list)
    for each in processes:
        by_function[each["spec"]["funcname"]].append(each)
    for kind, outcomes in load.outcomes.items():
        _check_submissions(kind, outcomes, by_function[kind])
    for id, output in load.results:
        assert by_id[id]["out"] == output, "an acknowledged result was lost"
    _check_assignments(load.assignments, by_id)
    for each in by_function["packed"]:
        acknowledged = [
            arg
            for arg in each["spec"]["args"]
            if load.outcomes["packed"][arg] is Outcome.ACKNOWLEDGED
        ]
        assert acknowledged == sorted(acknowledged), "generator arguments are out of order"
    ticks = Counter(
        _time(each["submissiontime"]).replace(microsecond=0) for each in by_function["tick"]
    )
    assert set(ticks.values()) == {1}, "a cron has fired twice"


def _check_submissions(kind, outcomes, processes) -> None:
    found = Counter(token for each in processes for token in each["spec"]["args"])
    size = len(DIAMOND) if kind == "diamond" else 1
    assert Outcome.ACKNOWLEDGED in outcomes.values() and found.keys() <= outcomes.keys()
    for token, outcome in outcomes.items():
        assert found[token] / size in outcome.value, f"{kind} {token}: {outcome}, {found[token]}"


def _check_assignments(assignments, by_id) -> None:
    runs = defaultdict(dict)
    for each in assignments:
        id, retries = each["processid"], each["retries"]
        assert retries not in runs[id], "a process was assigned twice"
        assert retries <= by_id[id]["retries"], "an assignment was lost"
        runs[id][retries] = each
        if each["spec"]["funcname"] == "diamond":
            parents = [by_id[parent] for parent in each["parents"]]
            assert [p["spec"]["nodename"] for p in parents] == DIAMOND[each["spec"]["nodename"]]
            assert each["in"] == [value for p in parents for value in p["out"]], "wrong input"
    assert all(id in runs for id, each in by_id.items() if each["state"] == SUCCESS)
    for its in runs.values():
        for earlier, later in itertools.pairwise(its[retries] for retries in sorted(its)):
            # Not the later start time: a server may be paused after it has read its clock.
            waited = later["received"] - _time(earlier["starttime"])
            assert waited.total_seconds() > EXECUTION_TIME, "a retry came too soon"


def _time(text: str) -> datetime:
    return read_time(text, "the time")
