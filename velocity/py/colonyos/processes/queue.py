"""The queue: adding processes, who may have which, and giving them out.

A claim finds, decides and writes in one step of the database, so that no two callers get the same
process and none waits for a lock around it. The index `queue` has the candidates of a colony and
type by pool and location, each in queue order; a claim merges the few ranges that an executor may
take from.
"""

from __future__ import annotations

from collections.abc import Mapping
from typing import Any, cast

from velocity._core.document import object_of
from velocity._core.engine import PreparedClaim
from velocity._core.errors import DuplicateKeyError
from velocity.py.api.database import VelocityDB
from velocity.py.colonyos.processes.candidates import (
    COUNT_MAX,
    QUEUE_ORDER,
    RESOURCE_MAX,
    candidates,
)
from velocity.py.colonyos.processes.documents import NewProcess, new_process
from velocity.py.colonyos.processes.finders import checked_limit, processes_of
from velocity.py.colonyos.processes.lazy import process_of
from velocity.py.colonyos.processes.transitions import CLAIMED_AT, STEP, taken_by
from velocity.py.colonyos.storage.store import (
    Data,
    NodeOfCluster,
    Store,
    check_text,
    insert_once,
    now,
)
from velocity.py.colonyos.types.process import Process
from velocity.py.config.settings import Config
from velocity.py.records.enums import Consistency
from velocity.py.records.operation import BatchOperation

CLAIMS_MAX = 1024  # kept prepared
SIZES_MAX = (*[RESOURCE_MAX] * 3, *[COUNT_MAX] * 3)  # of an executor that states none


class ProcessQueue(Store):
    """Processes that wait for executors."""

    def __init__(
        self,
        config: Config | VelocityDB,
        *,
        consistency: Mapping[str, Consistency | str] | None = None,
    ) -> None:
        super().__init__(config, consistency=consistency)
        # By executor and what it asks for: it asks again and again as it did before.
        self._claims: dict[tuple[Any, ...], PreparedClaim] = {}

    def add_process(self, process: Process) -> None:
        """Add a process, submitted now, in the state that it is in (usually WAITING).

        The object gets its submissiontime, prioritytime, waitdeadline, a new processid if it has
        none, and an ENV attribute for each pair of spec.env; attributes that it has already are
        added, too. `["*"]` as conditions.executornames is stored as [].
        Raises SchemaError, and DuplicateKeyError when the id, or an attribute's, is taken.
        """
        data = self._data
        new = new_process(data, process, now())
        if new.documents:
            _insert_with_attributes(data, new)
        else:
            insert_once(data.processes, new.id, new.fields, f"process {new.id!r}")
        new.tell(process)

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
        """The candidates of the general pool for such an executor, in queue order.

        cpu in millicores, memory and storage in bytes. Raises QueryError for a count below 0.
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
        """The candidates that name this executor, in queue order; as find_candidates."""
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
        """Give the first candidate of the queue to this executor, and return it as it is then.

        Candidates are those of the general pool and those that name the executor, in one queue.
        None when there is none. Of any number of callers no two get the same. count: no effect.
        """
        data = self._open or self._data  # which raises
        claim = self._claim_for(
            executor_id,
            colony_name,
            executor_type,
            executor_name,
            executor_location,
            (cpu, memory, storage, nodes, processes, processes_per_node),
            None,
        )
        # What next() and process_of do, without calling them where there is no need.
        try:
            number = data.sequence.ready.popleft()
        except IndexError:
            number = data.sequence.next()
        document = claim.take((number,))
        if document is None:
            return None
        return process_of(data, document) if len(data.attributes) else object_of(Process, document)

    def _claim_for(
        self,
        executor_id: str,
        colony_name: str,
        executor_type: str,
        executor_name: str,
        location: str,
        sizes: tuple[int, ...],
        only: dict[str, str] | None,
    ) -> PreparedClaim:
        """What gives an executor its first candidate, if that has the fields of `only`.

        Raises SchemaError.
        """
        asked: tuple[Any, ...] = (
            executor_id,
            colony_name,
            executor_type,
            executor_name,
            location,
            only is None,
        )
        if sizes != SIZES_MAX:
            asked += (*sizes, *map(type, sizes))  # 1, 1.0 and True are one key of a dict
        try:
            claim = self._claims.get(asked)
        except TypeError:  # an argument that has no hash: it is of a wrong type
            claim = None
        if claim is not None:
            return claim
        check_text(executor_id, "executor_id")
        where = candidates(colony_name, executor_type, (None, executor_name), location, *sizes)
        general = candidates(colony_name, executor_type, (None,), location, *sizes)
        claim = self._prepared(
            self._data.processes,
            where,
            QUEUE_ORDER,
            taken_by(executor_id),
            (STEP,),
            CLAIMED_AT,
            listless=general,  # while no process names executors
            only=only,
        )
        if len(self._claims) >= CLAIMS_MAX:
            self._claims.clear()
        self._claims[asked] = claim
        return claim

    def _prepared(self, *values: Any, **settings: Any) -> PreparedClaim:
        if not isinstance(self._db, NodeOfCluster):
            return PreparedClaim(*values, **settings)
        from velocity.py.colonyos.storage.clustered import (
            ClusterClaim,  # it needs what others do without
        )

        return cast(PreparedClaim, ClusterClaim(*values, **settings))


def _candidates(data: Data, where: Mapping[str, Any], count: int) -> list[Process]:
    most = checked_limit(count)
    if not most:
        return []
    return processes_of(data, data.processes.find(where, QUEUE_ORDER, most))


def _insert_with_attributes(data: Data, new: NewProcess) -> None:
    added = [BatchOperation("insert", "processes", id=new.id, fields=new.fields)]
    added += [
        BatchOperation("insert", "attributes", id=id, fields=fields) for id, fields in new.documents
    ]
    try:
        data.db.batch(added)
    except DuplicateKeyError as error:
        what = f"process {new.id!r}, or an attribute of it,"
        raise DuplicateKeyError(f"{what} already exists: {error}") from None
