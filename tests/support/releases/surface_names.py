"""Reads the public names of the Python API, with their members, signatures and values."""

import collections.abc
import dataclasses
import enum
import inspect
from importlib import import_module
from importlib.util import find_spec
from typing import Any, NamedTuple

import velocity
from support.releases.surface_signatures import Signature, method_signature, signature, stable_repr
from support.waiting import DEADLINE, run_async

Entry = dict[str, Any]


class Integration(NamedTuple):
    packages: list[str]
    members: dict[str, list[str]]  # the documented ones, by class. Others vary with the framework


MODULES = [
    "velocity",
    "velocity.aio",
    "velocity.py.colonyos",
    "velocity.colonyos",
    "velocity.backend",
]
INTEGRATIONS = {
    "velocity.apscheduler": Integration(["apscheduler"], {"JobStore": ["__init__", "is_leader"]}),
    "velocity.celery": Integration(["celery"], {}),
    "velocity.django": Integration(
        ["django", "django_tasks"], {"TaskBackend": ["queue", "work_one"]}
    ),
    "velocity.huey": Integration(["huey"], {"VelocityStorage": ["__init__", "db", "queue"]}),
}
# The values of these may change.
ANY_VALUE = {
    "velocity.ImportOptions",
    "velocity.backend.METHODS",
    "velocity.backend.Op",
}
# Programs never create instances of these, so their constructors may change.
RETURNED_ONLY = """
    AsyncCollection AsyncCursor AsyncJob AsyncLock AsyncQueue AsyncTransaction AsyncTypedCollection
    AsyncTypedTransaction AsyncTypedWatch AsyncVelocityDB AsyncWatch Backend BackupReport CASResult
    Call Collection CopyProgress CopyReport Cursor DocumentScan Health ImportColumn ImportReport
    IndexInfo Job JobInfo Listener Lock Member Method Position QueryResult Queue RepairReport
    ReplicaCheck ScheduleInfo SearchHit Stats TransactResult Transaction TypedCASResult
    TypedChangeEvent TypedCollection TypedResult TypedSearchHit TypedTransaction TypedWatch
    VerifyReport Watch AsyncSnapshot
""".split()
# Other packages derive from these, so they must not gain an abstract method.
SUBCLASSED = """
    Admin Backend BackendSnapshot CollectionHandle DocumentScan StorageAdmin StorageBackend
    StorageCollection
""".split()
# Members that are internal although their names have no underscore.
INTERNAL = {
    "Backend": "for_serving lock_collections",
    "Config": "engine_settings",
    "JSONObject": "read",
    "Method": "by_id claims commits fast_path metric names_collection needs_admin pinned "
    "queue_verb reads_inline removes takes_operations takes_pipeline untimed",
    "Stats": "of",
    "VelocityError": "amend effect from_error position_noun",
    # These only raise an error that suggests another call.
    "object": "count_documents delete_one insert_one replace_one update_many update_one",
    "Document": "__delitem__ __setitem__ clear copy pop popitem setdefault update",
    "QueryResult": "__delitem__ __setitem__ append clear extend insert limit pop remove reverse "
    "skip sort",
    "TypedResult": "limit skip sort",
}
PROTOCOLS = """
    __aenter__ __aexit__ __aiter__ __anext__ __arrow_c_stream__ __await__ __bool__ __call__
    __contains__ __delitem__ __enter__ __eq__ __exit__ __getitem__ __iter__ __len__ __next__
    __setitem__
""".split()
BASES = (
    collections.abc.AsyncIterator,
    collections.abc.Awaitable,
    collections.abc.Iterable,
    collections.abc.Iterator,
    collections.abc.Mapping,
    collections.abc.MutableMapping,
    Exception,
    KeyError,
    MemoryError,
    OSError,
    RuntimeError,
    TypeError,
    ValueError,
    int,
    str,
    tuple,
)


def missing_packages() -> dict[str, str]:
    """Return a missing package for each integration that cannot be imported."""
    return {
        module: package
        for module, integration in INTEGRATIONS.items()
        for package in integration.packages
        if find_spec(package) is None
    }


def read_names() -> dict[str, Entry]:
    """Describe every public name. This configures Django for the rest of the process."""
    found = {}
    for module in MODULES:
        for name, value in _exports(module).items():
            path = f"{module}.{name}"
            entry = {"value": "any"} if path in ANY_VALUE else _describe(value)
            original = f"velocity.py.colonyos.{name}"
            is_alias = module == "velocity.colonyos" and entry == found.get(original)
            found[path] = {"value": f"as {original}"} if is_alias else entry
    if hasattr(velocity, "__version__"):
        found["velocity.__version__"] = {"value": "any"}
    found |= _unexported_classes()
    for module in sorted(INTEGRATIONS.keys() - missing_packages().keys()):
        found |= _integration_classes(module)
    return found


def _exports(module_name: str) -> dict[str, Any]:
    module = import_module(module_name)
    return {name: getattr(module, name) for name in module.__all__}


def _describe(value: object) -> Entry:
    if isinstance(value, type):
        # ColonyOS also has a class named Snapshot, which programs create.
        is_returned = value.__name__ in RETURNED_ONLY or value is velocity.Snapshot
        return _describe_class(value, with_constructor=not is_returned)
    if callable(value):
        return {"function": signature(value)}
    return {"value": stable_repr(value)}


def _describe_class(cls: type, with_constructor: bool) -> Entry:
    entry: Entry = {"is": sorted(base.__name__ for base in BASES if issubclass(cls, base))}
    members = {name: _describe_member(cls, name) for name in dir(cls) if _is_public(cls, name)}
    if issubclass(cls, enum.Enum):
        entry["values"] = {name: member.value for name, member in cls.__members__.items()}
    elif with_constructor:
        entry["call"] = method_signature(cls, cls, "__init__")
    if dataclasses.is_dataclass(cls):
        entry["match"] = [name for name in cls.__match_args__ if not _is_internal(cls, name)]
        for field in dataclasses.fields(cls):
            if not field.name.startswith("_") and not _is_internal(cls, field.name):
                members[field.name] = "attribute"
    if cls.__name__ in SUBCLASSED:
        entry["abstract"] = sorted(getattr(cls, "__abstractmethods__", ()))
    return entry | {"members": members}


def _is_internal(cls: type, name: str) -> bool:
    if cls.__name__ == "Method" and name.startswith("_") and name not in PROTOCOLS:
        return True
    return any(name in INTERNAL.get(base.__name__, "").split() for base in cls.__mro__)


def _is_public(cls: type, name: str) -> bool:
    if _is_internal(cls, name) or name in getattr(cls, "__members__", ()):
        return False
    if issubclass(cls, (enum.Enum, BaseException, tuple)):  # inherited members vary with Python
        own_bases = [base for base in cls.__mro__ if base.__module__.startswith("velocity")]
        if not any(name in vars(base) for base in own_bases):
            return False
    if name in PROTOCOLS:
        return getattr(cls, name) not in (None, getattr(object, name, None))
    return not name.startswith("_")


def _describe_member(cls: type, name: str) -> str | Signature:
    if name in PROTOCOLS:
        return "protocol"
    member = getattr(cls, name)
    if callable(member) and not inspect.isdatadescriptor(inspect.getattr_static(cls, name)):
        return method_signature(member, cls, name)
    return "attribute"


def _describe_instance(value: object, *attributes: str) -> Entry:
    """Describe the class of a value, and `attributes` that only its instances have."""
    entry = _describe_class(type(value), with_constructor=False)
    entry["members"] |= {name: "attribute" for name in attributes if hasattr(value, name)}
    return entry


def _unexported_classes() -> dict[str, Entry]:
    """Describe documented classes that no module exports, by the expression that returns them."""

    @dataclasses.dataclass
    class Thing:
        n: int = 0

    async def async_classes(address: str) -> dict[str, Entry]:
        async with await velocity.aio.connect(address, timeout=DEADLINE) as client:
            typed = await client.collection("things", type=Thing)
            return {
                "aio: db.cluster": _describe_instance(client.cluster),
                "aio: db.collection(type=)": _describe_instance(typed, "untyped"),
            }

    with (
        velocity.open() as db,
        velocity.serve(db, "127.0.0.1:0") as server,
        velocity.connect(*server.addresses, timeout=DEADLINE) as client,
    ):
        db.create_collection("things")
        typed = db.collection("things", type=Thing)
        return {
            "serve()": _describe_instance(server),
            "db.cluster": _describe_instance(client.cluster),
            "db.collection(type=)": _describe_instance(typed, "untyped"),
            "db.collection(type=).find()": _describe_instance(typed.find()),
            **run_async(async_classes(*server.addresses)),
        }


def _integration_classes(module: str) -> dict[str, Entry]:
    if module == "velocity.django":
        import_module("django.conf").settings.configure(INSTALLED_APPS=["django_tasks"])
    found = {}
    for name, cls in _exports(module).items():
        members = [
            each for each in INTEGRATIONS[module].members.get(name, ()) if hasattr(cls, each)
        ]
        found[f"{module}.{name}"] = {
            "is": ["Exception"] if issubclass(cls, Exception) else [],
            "members": {each: _describe_member(cls, each) for each in members},
        }
    return found
