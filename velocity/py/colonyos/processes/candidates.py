"""The filter for the processes that an executor may run. The index `queue` answers it in order."""

from functools import lru_cache
from operator import itemgetter, le
from typing import Any

from velocity._core.document import Document
from velocity.py.colonyos.storage.collections import CLAIMABLE
from velocity.py.colonyos.storage.store import check_text, check_texts, checked

RESOURCE_MAX = 2**63 - 1  # the default for a resource: enough for any process
COUNT_MAX = 127  # the default of select_and_assign for the numbers of nodes and processes
ANY_COUNTS = (RESOURCE_MAX,) * 3  # nodes, processes and processes per node
QUEUE_ORDER = ["prioritytime", "sequence"]
SIZE_FIELDS = ("cpu", "mem", "storage", "nodes", "processes", "processespernode")
SIZES_MAX = (*[RESOURCE_MAX] * 3, *[COUNT_MAX] * 3)  # the defaults of select_and_assign
UNLIMITED = (RESOURCE_MAX,) * len(SIZE_FIELDS)

sizes_of = itemgetter(*SIZE_FIELDS)


def fits(process: Document, sizes: tuple[int, ...]) -> bool:
    return all(map(le, sizes_of(process), sizes))


def is_claimable(process: Document) -> bool:
    return all(process[name] == value for name, value in CLAIMABLE.items())


def candidates(
    colony_name: str,
    executor_type: str,
    names: tuple[str | None, ...],
    location: str,
    cpu: int,
    memory: int,
    storage: int,
    nodes: int,
    processes: int,
    processes_per_node: int,
) -> dict[str, Any]:
    """Return the filter for the pools in `names`. None stands for the general pool.

    Executors repeat their requests, so filters are cached and must not be modified. Raises
    SchemaError.
    """
    arguments = (colony_name, executor_type, names, location, cpu, memory, storage, nodes,
                 processes, processes_per_node)  # fmt: skip
    try:
        return _cached_filter(*arguments)
    except TypeError:  # an unhashable argument, for which _filter raises SchemaError
        return _filter(*arguments)


def _filter(
    colony_name: str,
    executor_type: str,
    names: tuple[str | None, ...],
    location: str,
    cpu: int,
    memory: int,
    storage: int,
    nodes: int,
    processes: int,
    processes_per_node: int,
) -> dict[str, Any]:
    check_texts(colony_name=colony_name, executor_type=executor_type, executor_location=location)
    for name in names:
        if name is not None:
            check_text(name, "executor_name")
    sizes = dict(zip(SIZE_FIELDS, (cpu, memory, storage, nodes, processes, processes_per_node)))
    for what, size in sizes.items():
        checked(size, int, what)
    if nodes == processes == processes_per_node:  # as with the defaults: one condition, not three
        sizes = {"cpu": cpu, "mem": memory, "storage": storage, "countmax": nodes}
    return {
        "colonyname": colony_name,
        "executortype": executor_type,
        "executornames": {"$in": list(names)} if len(names) > 1 else names[0],
        "locationname": {"$in": ["", location.casefold()]} if location else "",
        **CLAIMABLE,
        **{what: {"$lte": size} for what, size in sizes.items() if size < RESOURCE_MAX},
    }


_cached_filter = lru_cache(1024, typed=True)(_filter)
