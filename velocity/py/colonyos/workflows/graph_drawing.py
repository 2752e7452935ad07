"""Drawings of process graphs: a node for each process, an edge from each parent to its child."""

from velocity.py.colonyos.constants import CANCELLED, FAILED, RUNNING, SUCCESS, WAITING
from velocity.py.colonyos.processes.lazy import stored_process
from velocity.py.colonyos.storage.documents import by_id
from velocity.py.colonyos.storage.store import Store
from velocity.py.colonyos.types.graph import (
    Edge,
    GraphData,
    GraphNode,
    GraphPosition,
    GraphStyle,
    ProcessGraph,
)
from velocity.py.colonyos.types.process import Process
from velocity.py.colonyos.workflows.graphs import graph_of

DRAWN = ["state", "parents", "children", "spec.nodename"]  # the others may be large
COLUMN, ROW = 200, 80  # pixels from one node to the next, and from one row to the next
COLOURS = {
    WAITING: "#dddddd",
    RUNNING: "#5b9bd5",
    SUCCESS: "#8fce70",
    FAILED: "#d9534f",
    CANCELLED: "#f0ad4e",
}


class GraphDrawings(Store):
    """Process graphs laid out for display."""

    def draw_process_graph(self, process_graph_id: str) -> ProcessGraph | None:
        """Return a graph with its `processids`, `nodes` and `edges`, or None if it does not exist.

        The ids are in insertion order. Each node is positioned below all of its parents.

        Args:
            process_graph_id: The graph's id.
        """
        data = self._data
        document = by_id(data.processgraphs, process_graph_id)
        if document is None:
            return None
        graph = graph_of(document)
        found = data.processes.find(
            {"processgraphid": process_graph_id}, sort="sequence", fields=DRAWN
        )
        members = {each.id: stored_process(each) for each in found}
        graph.processids = list(members)
        graph.nodes = _nodes(members)
        graph.edges = [
            Edge(f"{id}-{child}", id, child, process.state == RUNNING)
            for id, process in members.items()
            for child in process.children
            if child in members
        ]
        return graph


def _nodes(members: dict[str, Process]) -> list[GraphNode]:
    """Return the nodes, arranged in centred rows."""
    rows: dict[int, list[str]] = {}
    for id, row in _rows(members).items():
        rows.setdefault(row, []).append(id)
    widest = max(map(len, rows.values()), default=0)
    places = {
        id: GraphPosition((widest - len(ids)) * COLUMN // 2 + at * COLUMN, row * ROW)
        for row, ids in rows.items()
        for at, id in enumerate(ids)
    }
    return [
        GraphNode(
            id,
            GraphData(process.spec.nodename),
            places[id],
            "input" if not process.parents else "" if process.children else "output",
            GraphStyle(background=COLOURS.get(process.state, "")),
        )
        for id, process in members.items()
    ]


def _rows(members: dict[str, Process]) -> dict[str, int]:
    """The row of each process, one below the lowest of its parents."""
    parents = {
        id: {each for each in process.parents if each in members} for id, process in members.items()
    }
    rows = dict.fromkeys(members, 0)
    left = {id: len(its) for id, its in parents.items()}
    free = [id for id, count in left.items() if not count]
    for id in free:  # the list grows; processes in a cycle stay in the first row
        for child in members[id].children:
            if id in parents.get(child, ()):
                rows[child] = max(rows[child], rows[id] + 1)
                left[child] -= 1
                if not left[child]:
                    free.append(child)
    return rows
