"""Keeps a signal handler and a forked child from meeting a module that is half imported.

The library imports most modules on their first use. A handler that interrupts such an import would
get the incomplete module, because its thread holds the module's lock. A child that another thread
forks would wait for that lock forever. importlib has no public interface to its locks.
"""

import _imp
import _signal  # type: ignore[import-not-found]  # `signal` takes longer to import
import sys
from importlib import _bootstrap, import_module
from importlib.machinery import ModuleSpec, PathFinder, SourceFileLoader
from threading import get_ident
from types import ModuleType
from typing import Any

from velocity.py.runtime.threads import in_greenlet, runs_signal_handlers
from velocity.py.runtime.uninterrupted import uninterrupted

_LOCKS: dict[str, Any] = vars(_bootstrap)["_module_locks"]  # a weak reference for each module


def _locks() -> list[Any]:
    """Return the locks of the imports in progress, a package's before those of its modules."""
    return [lock for _, reference in sorted(_LOCKS.copy().items()) if (lock := reference())]


def _own_locks() -> list[Any]:
    return [lock for lock in _locks() if lock.owner == get_ident()]


def _is_executing(name: str) -> bool:
    return getattr(getattr(sys.modules.get(name), "__spec__", None), "_initializing", False)


def _has_signal_handler() -> bool:
    handlers = map(_signal.getsignal, range(1, _signal.NSIG))
    return any(callable(each) and each is not _signal.default_int_handler for each in handlers)


def _is_nested() -> bool:
    """Whether this thread is within another import, for which a second thread might wait."""
    return (
        _imp.lock_held()
        or any(lock.lock._is_owned() for lock in _locks())
        or any(len(lock.count) > 1 or _is_executing(lock.name) for lock in _own_locks())
    )


class _OnceLoader(SourceFileLoader):
    """importlib loads a module again if a handler has imported it during the search for it."""

    _module: ModuleType | None = None

    def create_module(self, spec: ModuleSpec) -> ModuleType | None:
        return self._module

    def exec_module(self, module: ModuleType) -> None:
        if self._module is None:
            self._module = module
            super().exec_module(module)


class UninterruptedImporter:
    """A finder and loader that moves the main thread's imports of the library to another thread.

    A signal handler that needs the same module then waits for it.
    """

    # If all imports are lazy, a later first use of these names would call this importer.
    _runs_signal_handlers = staticmethod(runs_signal_handlers)
    _import = staticmethod(uninterrupted(import_module))

    def find_spec(self, name: str, path: Any, target: object = None) -> ModuleSpec | None:
        if not (name.startswith("velocity.") and _has_signal_handler()):
            return None
        # Without the lock, the caller only searches. With it twice, the import is nested.
        is_first = any(lock.name == name and len(lock.count) == 1 for lock in _own_locks())
        if is_first and self._runs_signal_handlers():
            return ModuleSpec(name, self)  # type: ignore[arg-type]
        spec = PathFinder.find_spec(name, path)
        if spec is None or type(spec.loader) is not SourceFileLoader:
            return None
        spec.loader = _OnceLoader(name, spec.loader.path)
        return spec

    def create_module(self, spec: ModuleSpec) -> ModuleType:
        if _is_nested():
            module = import_module(spec.name)
        else:
            locks = _own_locks()
            for lock in locks:
                lock.release()
            try:
                module = self._import(spec.name)
            finally:
                for lock in locks:
                    lock.acquire()
        spec.loader_state = module.__spec__  # which importlib replaces
        return module

    def exec_module(self, module: Any) -> None:
        module.__spec__ = module.__spec__.loader_state


def abandon_imports() -> None:
    """Let a forked child repeat the imports that other threads had begun."""
    for lock in () if in_greenlet() else _locks():  # greenlets survive a fork
        if lock.owner != get_ident():
            del _LOCKS[lock.name]
            if _is_executing(lock.name):
                del sys.modules[lock.name]
