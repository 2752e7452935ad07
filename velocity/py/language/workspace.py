"""Workspace: how much a read may hold before it changes to a method that needs less memory."""

from math import inf
from typing import NamedTuple


class Workspace(NamedTuple):
    """The resources of one join, sort, page or other step of a read."""

    memory: float  # bytes
    may_spill: bool  # whether it may write a temporary file


UNBOUNDED = Workspace(inf, False)
