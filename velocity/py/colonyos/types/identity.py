"""Colonies, users, executors and their capabilities, functions and locations."""

from dataclasses import dataclass, field
from datetime import datetime

from velocity.py.colonyos.constants import ZERO_TIME
from velocity.py.colonyos.serialization.json_object import JSONObject, nullable, omitted


@dataclass
class Colony(JSONObject):
    """A group of users and executors that share a process queue.

    Attributes:
        colonyid: The colony's id.
        name: The colony's unique name.
    """

    colonyid: str = ""
    name: str = ""


@dataclass
class User(JSONObject):
    """A user of a colony.

    Attributes:
        colonyname: The colony's name.
        userid: The user's id.
        name: A name that is unique in the colony.
        email: The email address.
        phone: The phone number.
    """

    colonyname: str = ""
    userid: str = ""
    name: str = ""
    email: str = ""
    phone: str = ""


@dataclass
class GPU(JSONObject):
    """The GPUs that a machine has or a process requires.

    Attributes:
        name: The model.
        mem: The memory, such as `"16Gi"`.
        count: The number of GPUs.
        nodecount: The number of GPUs per node.
    """

    name: str = ""
    mem: str = ""
    count: int = 0
    nodecount: int = 0


@dataclass
class Hardware(JSONObject):
    """A type of machine that an executor has.

    Attributes:
        model: The model.
        nodes: The number of nodes.
        cpu: The CPU, such as `"4000m"`.
        cores: The number of cores.
        mem: The memory, such as `"16Gi"`.
        storage: The storage, such as `"100Gi"`.
        gpu: The GPUs.
        platform: The operating system.
        architecture: The CPU architecture.
        network: The network addresses.
    """

    model: str = ""
    nodes: int = 0
    cpu: str = ""
    cores: int = 0
    mem: str = ""
    storage: str = ""
    gpu: GPU = field(default_factory=GPU)
    platform: str = ""
    architecture: str = ""
    network: list[str] = field(default_factory=list)


@dataclass
class Software(JSONObject):
    """A program that an executor has.

    Attributes:
        name: The program's name.
        type: Its type.
        version: Its version.
    """

    name: str = ""
    type: str = ""
    version: str = ""


@dataclass
class Capabilities(JSONObject):
    """The hardware and software of an executor.

    Attributes:
        hardware: The machines.
        software: The programs.
    """

    hardware: list[Hardware] = field(default_factory=list)
    software: list[Software] = field(default_factory=list)


@dataclass
class Project(JSONObject):
    """A project's allocation on an executor.

    Attributes:
        allocatedcpu: Allocated CPU seconds.
        usedcpu: Used CPU seconds.
        allocatedgpu: Allocated GPU seconds.
        usedgpu: Used GPU seconds.
        allocatedstorage: Allocated bytes.
        usedstorage: Used bytes.
    """

    allocatedcpu: int = 0
    usedcpu: int = 0
    allocatedgpu: int = 0
    usedgpu: int = 0
    allocatedstorage: int = 0
    usedstorage: int = 0


@dataclass
class Allocations(JSONObject):
    """The allocations of an executor.

    Attributes:
        projects: The allocations by project name.
    """

    projects: dict[str, Project] = nullable()


@dataclass
class Executor(JSONObject):
    """A worker that runs processes.

    Attributes:
        executorid: The executor's id.
        executortype: The type, which a process's conditions must match.
        executorname: A name that is unique in the colony.
        colonyname: The colony's name.
        state: `PENDING`, `APPROVED`, `REJECTED` or `UNREGISTERED`.
        requirefuncreg: Whether its functions must be registered. The adapter only stores it.
        commissiontime: The time of registration.
        lastheardfromtime: The time of the last heartbeat.
        locationname: The location's name.
        capabilities: Its hardware and software.
        allocations: Its allocations to projects.
        blueprintid: The id of the blueprint that it belongs to.
        blueprintgen: The generation of that blueprint.
    """

    executorid: str = ""
    executortype: str = ""
    executorname: str = ""
    colonyname: str = ""
    state: int = 0
    requirefuncreg: bool = False
    commissiontime: datetime = ZERO_TIME
    lastheardfromtime: datetime = ZERO_TIME
    locationname: str = omitted("")
    capabilities: Capabilities = field(default_factory=Capabilities)
    allocations: Allocations = field(default_factory=Allocations)
    blueprintid: str = omitted("")
    blueprintgen: int = omitted(0)


@dataclass
class FunctionArg(JSONObject):
    """The description of a function's argument.

    Attributes:
        name: The argument's name.
        type: Its type.
        description: A description for people.
        required: Whether it is required.
        enum: The allowed values. If empty, any value is allowed.
    """

    name: str = ""
    type: str = ""
    description: str = omitted("")
    required: bool = omitted(False)
    enum: list[str] = omitted(list)


@dataclass
class Function(JSONObject):
    """A function that an executor offers, with call statistics in seconds.

    Attributes:
        functionid: The function's id.
        executorname: The executor's name.
        executortype: The executor's type.
        colonyname: The colony's name.
        funcname: The function's name.
        description: A description for people.
        args: The arguments.
        counter: The number of calls.
        minwaittime: The shortest waiting time.
        maxwaittime: The longest waiting time.
        minexectime: The shortest execution time.
        maxexectime: The longest execution time.
        avgwaittime: The mean waiting time.
        avgexectime: The mean execution time.
        locationname: The location's name.
    """

    functionid: str = ""
    executorname: str = ""
    executortype: str = ""
    colonyname: str = ""
    funcname: str = ""
    description: str = omitted("")
    args: list[FunctionArg] = omitted(list)
    counter: int = 0
    minwaittime: float = 0.0
    maxwaittime: float = 0.0
    minexectime: float = 0.0
    maxexectime: float = 0.0
    avgwaittime: float = 0.0
    avgexectime: float = 0.0
    locationname: str = omitted("")


@dataclass
class Location(JSONObject):
    """A place where executors run.

    Attributes:
        locationid: The location's id.
        name: A name that is unique in the colony.
        colonyname: The colony's name.
        description: A description for people.
        long: The longitude in degrees.
        lat: The latitude in degrees.
    """

    locationid: str = ""
    name: str = ""
    colonyname: str = ""
    description: str = ""
    long: float = 0.0
    lat: float = 0.0
