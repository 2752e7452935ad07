"""Verifies the contents of the database after the kill against the jobs that were loaded."""

from collections.abc import Iterator
from dataclasses import dataclass, field

from velocity._core.document import Document
from velocity._core.plurals import counted
from velocity.py.api.database import VelocityDB
from velocity.py.backup.verify import verify
from velocity.py.config.settings import Config
from velocity.py.records.enums import StorageMode
from velocity.py.tools.demo.report import WorkerResult

FAULTS_SHOWN = 10


@dataclass
class Proof:
    """The verification result: whether all checks passed, and the lines to print."""

    holds: bool = True
    lines: list[str] = field(default_factory=list)

    def check(self, claim: str, faults: list[str]) -> None:
        if not faults:
            self.lines.append(f"verified: {claim}")
            return
        self.holds = False
        self.lines.append(f"FAILED: {claim} (violations: {len(faults):,})")
        self.lines.extend(f"  {fault}" for fault in faults[:FAULTS_SHOWN])


def prove(
    directory: str, mode: str, numbers: dict[str, int], first: WorkerResult, second: WorkerResult
) -> Proof:
    proof = Proof()
    with VelocityDB(Config(directory, storage_mode=StorageMode(mode))) as db:
        jobs = {job.id: job for job in db["jobs"].scan()}
        runs = {run.id: run for run in db["runs"].scan()}
        health = db.health()
    total = len(numbers)
    proof.check(f"none of the {total:,} jobs was lost or altered", list(_lost(jobs, numbers)))
    proof.check(f"each of the {total:,} jobs ran exactly once", list(_not_once(jobs, runs)))
    proof.check("each run belongs to its job's latest claim", list(_stale(jobs, runs)))
    _acknowledged(proof, first, second)
    failed_checks = [f"{check}: {text}" for check, text in health.checks.items() if text != "ok"]
    proof.check("all health checks pass", failed_checks)
    report = verify(directory)
    proof.check(f"all {report.records:,} records on disk are intact", report.errors)
    return proof


def _lost(jobs: dict[str, Document], numbers: dict[str, int]) -> Iterator[str]:
    for id, number in numbers.items():
        if id not in jobs:
            yield f"{id} is missing"
        elif (found := jobs[id]["body"]["number"]) != number:
            yield f"{id} has number {found}, expected {number}"
    yield from (f"{id} was never loaded" for id in jobs.keys() - numbers.keys())


def _not_once(jobs: dict[str, Document], runs: dict[str, Document]) -> Iterator[str]:
    """Report jobs that did not run exactly once.

    A run is stored under its job's id, so a second run increments the version.
    """
    for id, job in jobs.items():
        run = runs.get(id)
        if job["state"] != "done":
            yield f"{id} is {job['state']}"
        elif run is None:
            yield f"{id} is done but has no run"
        elif run.version != 1:
            yield f"{id} ran {run.version} times"
        elif run["executor"] != job["result"]:
            yield f"{id} was finished by {job['result']} but run by {run['executor']}"
    yield from (f"{id} has a run but no job" for id in runs.keys() - jobs.keys())


def _stale(jobs: dict[str, Document], runs: dict[str, Document]) -> Iterator[str]:
    """Report runs that were recorded by an executor whose job was claimed again."""
    for id, run in runs.items():
        if id in jobs and run["attempt"] != (attempts := jobs[id]["attempts"]):
            yield f"{id} was run in attempt {run['attempt']} of {attempts}"


def _acknowledged(proof: Proof, first: WorkerResult, second: WorkerResult) -> None:
    faults = [f"only {second.done_before:,} were found"] if second.done_before < first.done else []
    jobs, verb = counted(first.done, "jobs"), "was" if first.done == 1 else "were"
    claim = f"the {jobs} acknowledged before the kill {verb} recovered as done"
    proof.check(claim, faults)
