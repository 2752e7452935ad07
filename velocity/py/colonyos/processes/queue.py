"""The process queue: submitting processes, finding candidates and claiming them.

A claim is one atomic find-and-update in the database, so no two callers get the same process and no
lock is needed around it. The index `queue` holds the candidates of a colony and executor type by
pool and location, each in queue order. A claim merges the few ranges that its executor may take
from.
"""

from collections.abc import Mapping
from typing import Any

from velocity._core.document import object_of
from velocity._core.engine import PreparedClaim, QueryBase
from velocity._core.errors import DuplicateKeyError
from velocity.py.colonyos.processes.candidates import (
    COUNT_MAX,
    QUEUE_ORDER,
    RESOURCE_MAX,
    SIZES_MAX,
    candidates,
)
from velocity.py.colonyos.processes.claims import Claim, QueryClaim
from velocity.py.colonyos.processes.documents import NewProcess, new_process
from velocity.py.colonyos.processes.finders import checked_limit, processes_of
from velocity.py.colonyos.processes.lazy import process_of
from velocity.py.colonyos.processes.search import Search, SearchingClaim
from velocity.py.colonyos.processes.transitions import (
    CLAIM_TIME_FIELDS,
    SEQUENCE_FIELD,
    claim_constants,
)
from velocity.py.colonyos.processes.unresolved import mark_unresolved
from velocity.py.colonyos.storage.store import (
    Data,
    Store,
    check_text,
    insert_once,
    now,
)
from velocity.py.colonyos.types.process import Process
from velocity.py.records.operation import BatchOperation

CLAIMS_MAX = 8192  # prepared claims in the cache


class ProcessQueue(Store):
    """Processes that wait for executors."""

    def add_process(self, process: Process) -> None:
        """Submit a process in its current state, usually `WAITING`.

        Also adds its attributes, and an `ENV` attribute for each item of `spec.env`. `["*"]` as
        `conditions.executornames` is stored as `[]`.

        Args:
            process: The process. Its `submissiontime`, `prioritytime`, `waitdeadline` and
                `attributes` are set, and an empty `processid` is replaced with a new id.

        Raises:
            DuplicateKeyError: If the id of the process or of an attribute already exists.
        """
        data = self._data
        new = new_process(data, process, now())
        if new.documents:
            _insert_with_attributes(data, new)
        else:
            insert_once(data.processes, new.id, new.fields, f"process {new.id!r}")
        new.copy_to(process)
        if process.processgraphid:
            mark_unresolved(data, process.processgraphid)

    def find_candidates(
        self,
        colony_name: str,
        executor_type: str,
        executor_location_name: str,
        cpu: int,
        memory: int,
        storage: int,
        nodes: int,
        processes: int,
        processes_per_node: int,
        count: int,
    ) -> list[Process]:
        """Return the processes that an executor could run, in queue order.

        Processes that specify `executornames` are excluded; see `find_candidates_by_name`.

        Args:
            colony_name: The colony's name.
            executor_type: The executor's type.
            executor_location_name: The executor's location, ignoring case.
            cpu: The executor's CPU in millicores.
            memory: The executor's memory in bytes.
            storage: The executor's storage in bytes.
            nodes: The executor's number of nodes.
            processes: The number of processes that the executor can run.
            processes_per_node: The number of processes that it can run per node.
            count: The maximum number of results.
        """
        data = self._data
        where = candidates(
            colony_name,
            executor_type,
            (None,),
            executor_location_name,
            cpu,
            memory,
            storage,
            nodes,
            processes,
            processes_per_node,
        )
        return _candidates(data, where, count)

    def find_candidates_by_name(
        self,
        colony_name: str,
        executor_name: str,
        executor_type: str,
        executor_location_name: str,
        cpu: int,
        memory: int,
        storage: int,
        nodes: int,
        processes: int,
        processes_per_node: int,
        count: int,
    ) -> list[Process]:
        """Like `find_candidates`, for the processes that specify this executor by name.

        Args:
            colony_name: The colony's name.
            executor_name: The executor's name.
            executor_type: The executor's type.
            executor_location_name: The executor's location, ignoring case.
            cpu: The executor's CPU in millicores.
            memory: The executor's memory in bytes.
            storage: The executor's storage in bytes.
            nodes: The executor's number of nodes.
            processes: The number of processes that the executor can run.
            processes_per_node: The number of processes that it can run per node.
            count: The maximum number of results.
        """
        data = self._data
        where = candidates(
            colony_name,
            executor_type,
            (executor_name,),
            executor_location_name,
            cpu,
            memory,
            storage,
            nodes,
            processes,
            processes_per_node,
        )
        return _candidates(data, where, count)

    def select_and_assign(
        self,
        colony_name: str,
        executor_id: str,
        executor_name: str,
        executor_type: str,
        executor_location: str,
        cpu: int = RESOURCE_MAX,
        memory: int = RESOURCE_MAX,
        storage: int = RESOURCE_MAX,
        nodes: int = COUNT_MAX,
        processes: int = COUNT_MAX,
        processes_per_node: int = COUNT_MAX,
        count: int = 1,
    ) -> Process | None:
        """Atomically assign the first matching process in the queue to an executor.

        Processes that specify the executor by name share one queue with those that specify none. No
        two callers get the same process. The default resources are unlimited, and the default
        numbers of nodes and processes are 127.

        Args:
            colony_name: The colony's name.
            executor_id: The executor's id.
            executor_name: The executor's name.
            executor_type: The executor's type.
            executor_location: The executor's location, ignoring case.
            cpu: The executor's CPU in millicores.
            memory: The executor's memory in bytes.
            storage: The executor's storage in bytes.
            nodes: The executor's number of nodes.
            processes: The number of processes that the executor can run.
            processes_per_node: The number of processes that it can run per node.
            count: Ignored.

        Returns:
            The assigned process, or None if there is no candidate.
        """
        data = self._open or self._data  # _data raises if the adapter is closed
        claim = self._claim_for(
            data,
            executor_id,
            colony_name,
            executor_type,
            executor_name,
            executor_location,
            (cpu, memory, storage, nodes, processes, processes_per_node),
            None,
        )
        # The fast paths of next() and process_of(), inlined.
        try:
            number = data.sequence.ready.popleft()
        except IndexError:
            number = data.sequence.next()
        document = claim.take((number,))
        if document is None:
            return None
        if len(data.possible_attributes):
            return process_of(data, document)
        return object_of(Process, document)

    def _claim_for(
        self,
        data: Data,
        executor_id: str,
        colony_name: str,
        executor_type: str,
        executor_name: str,
        location: str,
        sizes: tuple[int, ...],
        only: dict[str, str] | None,
    ) -> Claim:
        """Return the claim that assigns an executor its first candidate, if that matches `only`.

        Raises SchemaError.
        """
        key: tuple[Any, ...] = (
            executor_id,
            colony_name,
            executor_type,
            executor_name,
            location,
            only is None,
        )
        if sizes != SIZES_MAX:
            key += (*sizes, *map(type, sizes))  # 1, 1.0 and True are equal as dict keys
        try:
            claim: Claim | None = data.claims.get(key)
        except TypeError:  # an unhashable argument, which is rejected below
            claim = None
        if claim is not None:
            return claim
        check_text(executor_id, "executor_id")
        search = Search(data, colony_name, executor_type, executor_name, location, sizes)
        # The general pool is enough while no process specifies executors.
        general = candidates(colony_name, executor_type, (None,), location, *sizes)
        change = (QUEUE_ORDER, claim_constants(executor_id), (SEQUENCE_FIELD,), CLAIM_TIME_FIELDS)
        claim = self._prepare_claim(search.filter, *change, listless=general, only=only)
        if search.may_narrow:
            processes = data.processes
            claim = SearchingClaim(
                search, claim, lambda where: QueryClaim(processes, where, *change, only=only)
            )
        if len(data.claims) >= CLAIMS_MAX:
            data.claims.clear()
        data.claims[key] = claim
        return claim

    def _prepare_claim(self, *values: Any, **settings: Any) -> Claim:
        processes = self._db._handle("processes")
        if isinstance(processes, QueryBase) and not self._on_node:
            return PreparedClaim(processes, *values, **settings)
        return QueryClaim(processes, *values, **settings)


def _candidates(data: Data, where: Mapping[str, Any], count: int) -> list[Process]:
    limit = checked_limit(count)
    if not limit:
        return []
    return processes_of(data, data.processes.find(where, sort=QUEUE_ORDER, limit=limit))


def _insert_with_attributes(data: Data, new: NewProcess) -> None:
    added = [BatchOperation("insert", "processes", id=new.id, fields=new.fields)]
    added += [
        BatchOperation("insert", "attributes", id=id, fields=fields) for id, fields in new.documents
    ]
    try:
        data.db.batch(added)
    except DuplicateKeyError as error:
        what = f"process {new.id!r} or one of its attributes"
        raise DuplicateKeyError(f"{what} already exists: {error}") from None
