"""Process graphs: the processes of a workflow, their dependencies and their layout."""

from dataclasses import dataclass, field
from datetime import datetime

from velocity.py.colonyos.constants import WAITING, ZERO_TIME
from velocity.py.colonyos.identifiers import random_id
from velocity.py.colonyos.serialization.json_object import JSONObject
from velocity.py.colonyos.types.graph_walk import GraphWalk


@dataclass
class GraphData(JSONObject):
    """The content of a node in a graph drawing.

    Attributes:
        label: The process's `nodename`.
    """

    label: str = ""


@dataclass
class GraphPosition(JSONObject):
    """The position of a node in a graph drawing.

    Attributes:
        x: Pixels from the left.
        y: Pixels from the top.
    """

    x: int = 0
    y: int = 0


@dataclass
class GraphStyle(JSONObject):
    """The style of a node in a graph drawing.

    Attributes:
        color: The CSS color of the text.
        background: The CSS color of the background.
    """

    color: str = ""
    background: str = ""


@dataclass
class GraphNode(JSONObject):
    """A process in a graph drawing.

    Attributes:
        id: The process's id.
        data: The label.
        position: The position.
        type: `"input"` for a root, `"output"` for any other leaf, else `""`.
        style: The colors.
    """

    id: str = ""
    data: GraphData = field(default_factory=GraphData)
    position: GraphPosition = field(default_factory=GraphPosition)
    type: str = ""
    style: GraphStyle = field(default_factory=GraphStyle)


@dataclass
class Edge(JSONObject):
    """An edge from a parent to its child in a graph drawing.

    Attributes:
        id: The edge's id.
        source: The parent's id.
        target: The child's id.
        animated: Whether the parent is running.
    """

    id: str = ""
    source: str = ""
    target: str = ""
    animated: bool = False


@dataclass
class ProcessGraph(GraphWalk, JSONObject):
    """A submitted workflow. The graph stores its roots, and each process stores its children.

    Call `set_storage` before any method that reads processes. These methods traverse the graph
    depth first from the roots, visit each process once, and raise `NotFoundError` if one is
    missing.

    Attributes:
        processgraphid: The graph's id.
        initiatorid: The submitter's id.
        initiatorname: The submitter's name.
        colonyname: The colony's name.
        rootprocessids: The ids of the processes without parents.
        state: `WAITING`, `RUNNING`, `SUCCESS`, `FAILED` or `CANCELLED`.
        submissiontime: The time of submission.
        starttime: The time the graph started running.
        endtime: The time the graph finished.
        processids: The ids of all processes. Not stored.
        nodes: The nodes from `draw_process_graph`. Not stored.
        edges: The edges from `draw_process_graph`. Not stored.
    """

    processgraphid: str = ""
    initiatorid: str = ""
    initiatorname: str = ""
    colonyname: str = ""
    rootprocessids: list[str] = field(default_factory=list)
    state: int = 0
    submissiontime: datetime = ZERO_TIME
    starttime: datetime = ZERO_TIME
    endtime: datetime = ZERO_TIME
    processids: list[str] = field(default_factory=list)
    nodes: list[GraphNode] = field(default_factory=list)
    edges: list[Edge] = field(default_factory=list)

    @classmethod
    def create(cls, colonyname: str) -> ProcessGraph:
        """Return an empty `WAITING` graph with a new id.

        Args:
            colonyname: The colony's name.
        """
        return cls(random_id(), colonyname=colonyname, state=WAITING)

    def add_root(self, processid: str) -> None:
        """Add the id of a process without parents.

        Args:
            processid: The process's id.
        """
        self.rootprocessids.append(processid)
