"""All stages: importing this module declares them. It is not imported before a pipeline comes."""

from velocity.py.language.aggregate import densify, group, lookup, outputs, reshape, stages, window
from velocity.py.language.aggregate.registry import STAGES

__all__ = ["FILES", "STAGES"]

FILES = (stages, reshape, group, lookup, window, densify, outputs)
