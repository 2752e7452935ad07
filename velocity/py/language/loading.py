"""Imports the modules that register stages and operators when one of these is first used."""

from collections.abc import Iterable, Mapping
from importlib import import_module
from typing import Any, Protocol


class Registered(Protocol):
    @property
    def family(self) -> str:
        """The module that registers it, without its package."""


def load(
    name: Any, registry: Mapping[str, Registered], package: str, families: Iterable[str]
) -> bool:
    """Import families in turn until a name is registered. Return False after all of them."""
    for family in families:
        if name in registry:
            break
        import_module(f"{package}.{family}")
    if name not in registry:
        return False
    import_module(f"{package}.{registry[name].family}")  # waits if another thread is importing it
    return True
