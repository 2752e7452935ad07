"""Function specifications, their conditions, and workflow specifications."""

from dataclasses import dataclass, field
from typing import Any

from velocity.py.colonyos.serialization.json_object import JSONObject, omitted
from velocity.py.colonyos.types.deferred import Deferred
from velocity.py.colonyos.types.identity import GPU


@dataclass
class Conditions(JSONObject):
    """The requirements that an executor must meet to run a process.

    Attributes:
        colonyname: The colony's name.
        executornames: The executors that may run it. `[]` and `["*"]` allow any.
        executortype: The required executor type.
        locationname: The required location, ignoring case. `""` allows any.
        dependencies: The `nodename` of each parent in a workflow.
        nodes: The number of nodes.
        cpu: Millicores, such as `"500m"`.
        processes: The number of processes.
        processespernode: The number of processes per node.
        mem: The memory, such as `"10Gi"` or `"10GB"`.
        storage: The storage, in the same format.
        gpu: The GPUs. Stored, but not used for matching.
        walltime: The wall time in seconds. Stored, but not used for matching.
    """

    colonyname: str = ""
    executornames: list[str] = field(default_factory=list)
    executortype: str = ""
    locationname: str = omitted("")
    dependencies: list[str] = field(default_factory=list)
    nodes: int = 0
    cpu: str = ""
    processes: int = 0
    processespernode: int = 0
    mem: str = ""
    storage: str = ""
    gpu: GPU = field(default_factory=GPU)
    walltime: int = 0


@dataclass
class OnStart(JSONObject):
    """How to resolve file conflicts when a process starts.

    Attributes:
        keeplocal: Whether the local version wins.
    """

    keeplocal: bool = False


@dataclass
class OnClose(JSONObject):
    """How to resolve file conflicts when a process finishes.

    Attributes:
        keeplocal: Whether the local version wins.
    """

    keeplocal: bool = False


@dataclass
class ConflictResolution(JSONObject):
    """How to resolve conflicts between local and remote versions of a file.

    Attributes:
        onstart: The rule when the process starts.
        onclose: The rule when it finishes.
    """

    onstart: OnStart = field(default_factory=OnStart)
    onclose: OnClose = field(default_factory=OnClose)


@dataclass
class SnapshotMount(JSONObject):
    """A snapshot to download into a directory.

    Attributes:
        snapshotid: The snapshot's id.
        label: The snapshot's label.
        dir: The local directory.
        keepfiles: Whether to keep the local files afterwards.
        keepsnapshot: Whether to keep the snapshot afterwards.
    """

    snapshotid: str = ""
    label: str = ""
    dir: str = ""
    keepfiles: bool = False
    keepsnapshot: bool = False


@dataclass
class SyncDirMount(JSONObject):
    """A label whose files are synchronized with a directory.

    Attributes:
        label: The label.
        dir: The local directory.
        keepfiles: Whether to keep the local files afterwards.
        onconflicts: How to resolve conflicts.
    """

    label: str = ""
    dir: str = ""
    keepfiles: bool = False
    onconflicts: ConflictResolution = field(default_factory=ConflictResolution)


@dataclass
class Filesystem(JSONObject):
    """The files that a process uses.

    Attributes:
        mount: The mount point.
        snapshots: The snapshots to download.
        dirs: The directories to synchronize.
    """

    mount: str = ""
    snapshots: list[SnapshotMount] = field(default_factory=list)
    dirs: list[SyncDirMount] = field(default_factory=list)


@dataclass
class FunctionSpec(Deferred):
    """A function call and the conditions for running it.

    Attributes:
        nodename: The name of the node in a workflow.
        funcname: The function's name.
        args: The positional arguments, as JSON values.
        kwargs: The keyword arguments, as JSON values.
        priority: Each level moves the process ahead by one day of waiting.
        maxwaittime: Seconds that it may wait. -1 or 0 means no limit.
        maxexectime: Seconds that it may run. -1 or 0 means no limit.
        maxretries: The number of retries after `maxexectime` is exceeded. -1 means no limit.
        conditions: The requirements for the executor.
        label: A label for filtering processes.
        fs: The files that it uses.
        env: Environment variables, stored as `ENV` attributes.
        channels: The names of its channels.
    """

    nodename: str = ""
    funcname: str = ""
    args: list[Any] = field(default_factory=list)
    kwargs: dict[str, Any] = field(default_factory=dict)
    priority: int = 0
    maxwaittime: int = 0
    maxexectime: int = 0
    maxretries: int = 0
    conditions: Conditions = field(default_factory=Conditions)
    label: str = ""
    fs: Filesystem = field(default_factory=Filesystem)
    env: dict[str, str] = field(default_factory=dict)
    channels: list[str] = omitted(list)


@dataclass
class WorkflowSpec(JSONObject):
    """A workflow: function calls that are linked by `conditions.dependencies`.

    Attributes:
        colonyname: The colony's name.
        functionspecs: The calls, each with a unique `nodename`.
    """

    colonyname: str = ""
    functionspecs: list[FunctionSpec] = field(default_factory=list)
