"""assign_process: a claim by a registered executor, as the ColonyOS server makes it.

A process outside graphs is claimed by one atomic operation of the core, as in select_and_assign. A
process in a graph requires a transaction, because the graph changes too.
"""

from functools import partial
from time import monotonic
from typing import Any, NamedTuple

from velocity._core.document import Document
from velocity._core.errors import NotFoundError, PermissionDeniedError, QueryError, SchemaError
from velocity.py.colonyos.constants import APPROVED, FAILED, REJECTED, UNREGISTERED
from velocity.py.colonyos.processes.candidates import ANY_COUNTS, RESOURCE_MAX
from velocity.py.colonyos.processes.claims import Claim
from velocity.py.colonyos.processes.held import first_not_held
from velocity.py.colonyos.processes.lazy import process_of
from velocity.py.colonyos.processes.queue import CLAIMS_MAX, ProcessQueue
from velocity.py.colonyos.processes.requeueing import requeue
from velocity.py.colonyos.processes.search import Search
from velocity.py.colonyos.processes.transitions import claimed
from velocity.py.colonyos.scheduling.rivals import Choice
from velocity.py.colonyos.storage.heartbeats import Heartbeat, heartbeat_of, was_removed
from velocity.py.colonyos.storage.holds import PAUSED, holds_in, paused_names
from velocity.py.colonyos.storage.operations import try_to_resume
from velocity.py.colonyos.storage.step import Step
from velocity.py.colonyos.storage.store import Data, check_text, checked, now
from velocity.py.colonyos.types.process import Process
from velocity.py.colonyos.workflows.graph_transitions import (
    fail_for_input,
    parents_output,
    resolve_graph,
)

OUTSIDE_OF_GRAPHS = {"processgraphid": ""}
ABANDONED_AFTER = 30.0  # seconds; a program may never call resume_operations


class CachedExecutor(NamedTuple):
    """An executor's prepared claim, valid for one revision of its document."""

    id: str
    stamp: int
    executor: Document
    claim: Claim
    heartbeat: Heartbeat


class Assignment(ProcessQueue):
    """Claims that also update the process's graph."""

    def assign_process(
        self,
        colony_name: str,
        executor_id: str,
        cpu: int = RESOURCE_MAX,
        memory: int = RESOURCE_MAX,
        storage: int = RESOURCE_MAX,
        *,
        approved: bool = False,
    ) -> Process | None:
        """Atomically assign the first matching process to an executor, and record its heartbeat.

        This is `select_and_assign` with the executor's stored name, type and location. In the same
        transaction, a process in a graph receives its parents' outputs as its input and the graph
        is resolved. If that input is too large to store, the graph fails and the next process is
        assigned. Resources are unlimited by default, and the numbers of nodes and processes always.

        Args:
            colony_name: The colony's name.
            executor_id: The executor's id or, if no id matches, its name.
            cpu: The executor's CPU in millicores.
            memory: The executor's memory in bytes.
            storage: The executor's storage in bytes.
            approved: If True, the executor is looked up by id only and must be `APPROVED`.

        Returns:
            The assigned process, or None if there is no candidate or the colony is paused.

        Raises:
            NotFoundError: If the executor does not exist or is `UNREGISTERED`.
            PermissionDeniedError: If it is `REJECTED`. With `approved`, this error is raised for
                any id other than that of an `APPROVED` executor of the colony.
        """
        data = self._open or self._data  # _data raises if the adapter is closed
        found = self._assign_document(
            data, colony_name, executor_id, cpu, memory, storage, approved
        )
        if found is not None:
            return process_of(data, found)
        if monotonic() >= data.next_resumption:
            data.next_resumption = monotonic() + ABANDONED_AFTER
            try_to_resume(self, ABANDONED_AFTER)
        return None

    def _assign_document(
        self,
        data: Data,
        colony_name: str,
        executor_id: str,
        cpu: int,
        memory: int,
        storage: int,
        approved: bool,
    ) -> Any:
        """Return the assigned process's document, or None."""
        key: tuple[Any, ...] = (colony_name, executor_id, approved)
        if not cpu is memory is storage is RESOURCE_MAX:
            key += (cpu, memory, storage, type(cpu), type(memory), type(storage))
        try:
            cached: CachedExecutor | None = data.claimants.get(key)
        except TypeError:  # an unhashable argument, which is rejected below
            cached = None
        if cached is not None:
            executor = data.executors.get(cached.id)
            if executor is None or executor._stamp != cached.stamp:
                cached = None  # a heartbeat is written once per second
        if cached is None:
            cached = self._cache_executor(data, key, (cpu, memory, storage))
        pauses = data.security.get(PAUSED)
        if pauses is not None and colony_name in paused_names(pauses):
            cached.heartbeat.record(data, None)
            return None
        has_holds = pauses is not None and holds_in(pauses, colony_name)
        document: Any = False if has_holds else cached.claim.take((data.sequence.next(),))
        if document is False:  # the first may be held or in a graph, or the claim has no plan yet
            document = self._assign_in_step(data, key, (cpu, memory, storage))
            if document is not None and data.unwritten is None:  # the step wrote the heartbeat
                return document
        elif approved and document is not None and was_removed(data, cached.executor):
            # The removal may have looked for its processes before this claim.
            own = {"_id": document.id, "statesequence": document["statesequence"]}
            self._atomically(lambda step: requeue(step, data, own))
            return None
        cached.heartbeat.record(data, document)
        return document

    def _assign_in_step(
        self, data: Data, key: tuple[Any, ...], sizes: tuple[int, int, int]
    ) -> Document | None:
        """Skips a process that cannot hold its input, or whose graph fails when it is resolved."""
        while True:
            with_input: list[Document] = []
            try:
                document = self._atomically(
                    partial(_assign, data, key, sizes, Choice(), with_input)
                )
                if document is None or document["state"] != FAILED:
                    return document
            except (SchemaError, QueryError) as error:  # too large for a document
                if not with_input:
                    raise
                self._atomically(partial(_fail, data, with_input[0]["processgraphid"], error))

    def _cache_executor(
        self, data: Data, key: tuple[Any, ...], sizes: tuple[int, int, int]
    ) -> CachedExecutor:
        """Look up an executor and cache its claim. Raises SchemaError, NotFoundError."""
        colony_name, executor_id, approved = key[:3]
        check_text(colony_name, "colony_name")
        check_text(executor_id, "executor_id")
        executor = _executor(data, colony_name, executor_id, checked(approved, bool, "approved"))
        claim = self._claim_for(
            data,
            executor["executorid"],
            colony_name,
            executor["executortype"],
            executor["executorname"],
            executor["locationname"],
            (*sizes, *ANY_COUNTS),
            OUTSIDE_OF_GRAPHS,
        )
        if len(data.claimants) >= CLAIMS_MAX:
            data.claimants.clear()
        heartbeat = heartbeat_of(data, executor)
        cached = CachedExecutor(executor.id, executor._stamp, executor, claim, heartbeat)
        data.claimants[key] = cached
        return cached


def _assign(
    data: Data,
    key: tuple[Any, ...],
    sizes: tuple[int, int, int],
    choice: Choice,
    with_input: list[Document],
    step: Step,
) -> Document | None:
    """assign_process as a transaction. Adds the process to `with_input` if it gets an input."""
    with_input.clear()
    colony_name, executor_id, approved = key[:3]
    executor = _executor(data, colony_name, executor_id, approved)
    step.remember("executors", executor)
    profile = executor["executortype"], executor["executorname"], executor["locationname"]
    holds = holds_in(step.peek("security", {"_id": PAUSED}, ["holds"]), colony_name)
    for where in Search(data, colony_name, *profile, (*sizes, *ANY_COUNTS), holds).filters():
        first = partial(first_not_held, data, where, holds)
        if (process := choice.next(data, step, where, first)) is not None:
            break
    else:
        step.rollback()
        return None
    moment = now()
    if data.unwritten is None:
        step.update("executors", executor.id, {"lastheardfromtime": moment})
    taken = claimed(executor["executorid"], moment, data.sequence.next())
    input = parents_output(step, process)
    if input.get("in") and process["processgraphid"]:
        with_input.append(process)
    step.update("processes", process.id, {**taken, **input})
    resolve_graph(data, step, process, moment)
    assigned: Document = step.get("processes", process.id)
    return assigned


def _fail(data: Data, graph_id: str, error: Exception, step: Step) -> None:
    fail_for_input(data, step, graph_id, None, error, now())


def _executor(data: Data, colony_name: str, executor_id: str, approved: bool) -> Document:
    """Return the executor if it may be assigned processes."""
    if approved:
        wanted = {"executorid": executor_id, "colonyname": colony_name, "state": APPROVED}
        executor = data.executors.find_one(wanted, sort="sequence")
    else:
        executor = _registered(data, colony_name, executor_id)
    if executor is None or executor["state"] == REJECTED:
        raise PermissionDeniedError(
            f"Access denied: {executor_id!r} is not an approved executor of colony {colony_name!r}"
        )
    return executor


def _registered(data: Data, colony_name: str, executor_id: str) -> Document:
    """Return the colony's executor with this id or else this name, unless it is UNREGISTERED."""
    for name in ("executorid", "executorname"):
        wanted = {name: executor_id, "colonyname": colony_name}
        executor = data.executors.find_one(wanted, sort="sequence")
        if executor is not None and executor["state"] == UNREGISTERED:
            # A newer executor may have the same id.
            registered = {**wanted, "state": {"$ne": UNREGISTERED}}
            executor = data.executors.find_one(registered, sort="sequence")
        if executor is not None:
            return executor
    raise NotFoundError(f"executor {executor_id!r} is not registered in colony {colony_name!r}")
