"""Imports a module on its first use, at no cost to later ones."""

from __future__ import annotations

from importlib import import_module
from typing import Any


class Deferred:
    """Stands for a module among the globals of another, and replaces itself with it.

    An `import` within a function takes almost a microsecond in each call. Use this class instead on
    a frequent path, and import the module for type checkers:

        if TYPE_CHECKING:
            from velocity.py.api.reads import aggregation
        else:
            aggregation = Deferred(globals(), "velocity.py.api.reads.aggregation")
    """

    def __init__(self, namespace: dict[str, Any], module: str) -> None:
        self._namespace, self._module = namespace, module

    def __getattr__(self, name: str) -> Any:
        if name.startswith("__"):  # tools that inspect the globals
            raise AttributeError(name)
        module = self._namespace[self._module.rpartition(".")[2]] = import_module(self._module)
        return getattr(module, name)
