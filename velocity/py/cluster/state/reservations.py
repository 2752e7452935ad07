"""The names that nodes have reserved for their local collections.

From protocol version 3 on, the replica has an internal document for each node and name.
"""

from collections.abc import Collection as Names
from itertools import count

from velocity._core.errors import ConsistencyError
from velocity.py.api.collection import Collection
from velocity.py.cluster.raft.members import MEMBERS, Members, is_internal

PREFIX = "local/"  # of the ids of the documents
NAME_MAX = 255  # bytes of a collection's name


def reservation(node: str, name: str) -> str:
    """Return the id of the document."""
    return f"{PREFIX}{node}/{name}"


def reject_if_reserved(meta: Collection, name: str) -> None:
    """Raise ConsistencyError if a member has a local collection of this name."""
    for node in Members.from_dict(meta[MEMBERS].fields).all:
        if reservation(node, name) in meta:
            raise ConsistencyError(
                f"collection {name!r} already exists with consistency level 'local' on node "
                f"{node!r}",
                remedy="Rename or drop it on that node, or choose another name",
            )


def displaced(local: Names[str], replicated: Names[str]) -> dict[str, str]:
    """Return a free name for each local collection that has the name of a replicated one."""
    taken, renamed = {*local, *replicated}, {}
    for name in sorted(set(local).intersection(replicated)):
        if not is_internal(name):
            candidates = (_with_suffix(name, f".local{n if n > 1 else ''}") for n in count(1))
            renamed[name] = next(each for each in candidates if each not in taken)
            taken.add(renamed[name])
    return renamed


def _with_suffix(name: str, suffix: str) -> str:
    return name.encode()[: NAME_MAX - len(suffix)].decode(errors="ignore") + suffix
