"""Run: sends requests to a site, disrupts its processes, and reports the outcome."""

import contextlib
import random
import subprocess
import threading
import time
from collections import Counter
from collections.abc import Iterator
from concurrent.futures import ThreadPoolExecutor
from dataclasses import dataclass

from support.sites import checks
from support.sites.site import WEBS, Site
from support.soak.long import say
from support.waiting import DEADLINE, eventually

# A restart hides a leak. So this part of the run spares the long-lived services, and is measured.
MEASURED = (0.3, 0.85)
SAMPLES = 90


@dataclass
class Plan:
    minutes: float = 30
    rate: float = 4  # requests per second
    every: float = 20  # mean seconds between disruptions
    seed: str = "1"


class Run:
    def __init__(self, site: Site, plan: Plan) -> None:
        self._site, self._plan, self._name = site, plan, site.directory.name
        self._rng = random.Random(f"{plan.seed} {self._name}")
        self._sent, self._accepted, self._disruptions = 0, set(), Counter()
        self._samples: list[checks.Sample] = []
        self._is_measured = False
        self.faults: list[str] = []
        self.stopped = threading.Event()

    def perform(self) -> list[str]:
        """Return the lines of the report."""
        with contextlib.closing(self._site) as site:
            for service in site.services:
                service.start()
            self._apply_load()
            self._ended = int(time.time())
            with contextlib.suppress(AssertionError):  # the checks name what is missing
                eventually(self._is_drained, every=1)
        self.faults += self._check()
        return list(self._report())

    def _apply_load(self) -> None:
        began, seconds = time.monotonic(), 60 * self._plan.minutes
        with ThreadPoolExecutor(2) as pool:
            interval = seconds * (MEASURED[1] - MEASURED[0]) / SAMPLES
            threads = [pool.submit(self._send), pool.submit(self._sample, max(interval, 1))]
            try:
                for end in (*MEASURED, 1):
                    self._is_measured = end == MEASURED[1]
                    self._disrupt_until(began + end * seconds)
            finally:
                self.stopped.set()
        for thread in threads:
            thread.result(DEADLINE)

    def _send(self) -> None:
        """Like a load balancer, try the other gunicorn after a failure, with a task of its own."""
        number, webs = 0, list(WEBS)
        while not self.stopped.wait(1 / self._plan.rate):
            self._sent += 1
            webs.reverse()
            for web in webs:
                if self._site.request(web, number := number + 1):
                    self._accepted.add(number)
                    break

    def _sample(self, interval: float) -> None:
        site = self._site
        while not self.stopped.wait(interval):
            sample = checks.measure(site.processes(), site.directory / "data")
            if self._is_measured:
                self._samples.append(sample)
            self._log({f"{name} of {of}": round(n, 1) for (name, of), n in sample.items()})

    def _log(self, entry: object) -> None:
        with open(self._site.directory / "history.log", "a") as file:
            file.write(f"{time.strftime('%H:%M:%S')} task {self._sent}: {entry}\n")

    def _disrupt_until(self, end: float) -> None:
        pending = []
        while (pause := self._plan.every * self._rng.uniform(0.5, 1.5)) < end - time.monotonic():
            if self.stopped.wait(pause):
                return
            self._supervise()
            pending = pending or self._site.disruptions(self._rng, spare=self._is_measured)
            name, disrupt = pending.pop()
            self._log(name)
            self._disruptions[name.split()[0]] += 1
            try:
                disrupt()
            except (AssertionError, subprocess.TimeoutExpired) as error:
                self._fail(f"{name}: {error}")
        self.stopped.wait(end - time.monotonic())
        say(self._name, f"{len(self._accepted):,} tasks, {self._disruptions.total()} disruptions")

    def _supervise(self) -> None:
        for service in self._site.services:
            if service.has_exited():
                self._fail(f"{service.log.name} ends with the status {service.program.returncode}")
                service.kill()

    def _fail(self, fault: str) -> None:
        say(self._name, fault)
        self.faults.append(fault)

    def _is_drained(self) -> bool:
        self._supervise()
        return not any(self._check_journals())

    def _check_journals(self) -> Iterator[str]:
        journal, repeats_max = self._site.journal, checks.REPEATS_MAX * self._disruptions.total()
        yield from checks.faults_in_journal(
            "tasks", self._accepted, journal("finished"), repeats_max
        )
        if self._site.framework == "apscheduler":
            seconds = set(range(min(journal("ticks"), default=self._ended), self._ended))
            yield from checks.faults_in_journal("cron runs", seconds, journal("ticks"), repeats_max)
            # A kill can come between the start of a run and its first statement.
            yield from checks.faults_in_journal(
                "runs without rerun", self._accepted, journal("once"), 0, self._disruptions["kill"]
            )

    def _check(self) -> Iterator[str]:
        yield from self._check_journals()
        yield from checks.faults_in_levels(self._samples)
        if len(self._accepted) < checks.ACCEPTED_MIN * self._sent:
            yield "too many requests failed"
        if not self._disruptions:
            yield "the run was too short for a disruption"

    def _report(self) -> Iterator[str]:
        finished = self._site.journal("finished")
        yield (
            f"{self._disruptions['restart']} restarts, {self._disruptions['kill']} kills, "
            f"{len(self._accepted):,} of {self._sent:,} tasks accepted, "
            f"{self._site.journal('started').total() - finished.total()} interrupted, "
            f"{len(self._accepted - finished.keys())} lost, {checks.repeats(finished)} repeated"
        )
        if once := self._site.journal("once"):
            lost, ticks = self._accepted - once.keys(), self._site.journal("ticks")
            yield f"{len(ticks):,} cron runs; without rerun, {len(lost)} runs lost"
        yield ", ".join(
            f"{name} {checks.described(values)}"
            for (name, subject), values in checks.levels(self._samples).items()
            if subject == "the site"
        )
        yield from [f"FAULT: {fault}" for fault in self.faults] or ["no fault"]
