"""The Python layer: configuration, documents, transactions, asyncio, command line.

It stands on velocity._core and is re-exported by `velocity`, which is where programs import from.

Stored data names some objects by a module that they have left: the jobs of schedulers name
functions, and the pickles of storage backends name classes. This module resolves those paths,
because Python runs it before it looks for any of them.
"""

import os
import sys
from functools import partial
from importlib import import_module
from importlib.machinery import ModuleSpec
from types import ModuleType
from typing import Any

from velocity.py.runtime.first_imports import UninterruptedImporter, abandon_imports

# The current module of each former path. Both begin below this package.
_MOVED = {
    "api.registry.ConnectOptions": "api.schemes",
    "backends.storage.primitives.CatalogEntry": "external.primitives",
    "backends.storage.primitives.Change": "external.primitives",
    "backends.storage.primitives.Record": "external.primitives",
    "cluster.node.node.NodeFailedError": "cluster.node.status",
    "copying.copy.copy": "tools.copying.copy",
    "storage.primitives.CatalogEntry": "external.primitives",
    "storage.primitives.Change": "external.primitives",
    "storage.primitives.Record": "external.primitives",
}


def moved_object(module: str, name: str) -> Any:
    """Return an object that has left a module. This is that module's `__getattr__`."""
    current = _MOVED.get(f"{module}.{name}".removeprefix(f"{__name__}."))
    if current is None:
        raise AttributeError(f"module {module!r} has no attribute {name!r}")
    return getattr(import_module(f"{__name__}.{current}"), name)


class _FormerModules:
    """The finder and loader of the modules in `_MOVED` that have no file."""

    def find_spec(self, name: str, path: object, target: object = None) -> ModuleSpec | None:
        if any(f"{__name__}.{former}".startswith(f"{name}.") for former in _MOVED):
            return ModuleSpec(name, self, is_package=True)  # type: ignore[arg-type]
        return None

    def create_module(self, spec: ModuleSpec) -> None:
        return None

    def exec_module(self, module: ModuleType) -> None:
        vars(module)["__getattr__"] = partial(moved_object, module.__name__)


sys.meta_path.append(_FormerModules())
sys.meta_path.insert(0, UninterruptedImporter())
os.register_at_fork(after_in_child=abandon_imports)
