"""Resets the objects that a forked child inherits, such as locks and sockets.

Where Python's fork hooks do not run, the reset happens at the child's next `detect_fork`. Call that
before using such an object.
"""

from __future__ import annotations

import weakref
from collections.abc import Callable
from typing import TYPE_CHECKING, Any

from velocity._core.engine import after_fork

if TYPE_CHECKING:
    import socket


_resets: weakref.WeakKeyDictionary[Any, Callable[[Any], object]] = weakref.WeakKeyDictionary()


def reset_on_fork[T](instance: T, reset: Callable[[T], object]) -> T:
    """Make a forked child call `reset(instance)`, and return `instance`.

    The instance is referenced weakly, so `reset` must not refer to it.
    """
    _resets[instance] = reset
    return instance


def closed_on_fork[S: socket.socket](inherited: S) -> S:
    """Make a forked child close its copy of a socket.

    Otherwise it could read its parent's replies, keep its port, and hide its exit from the peer.
    """
    return reset_on_fork(inherited, type(inherited).close)


@after_fork
def _reset_all() -> None:
    for instance, reset in list(_resets.items()):
        reset(instance)
