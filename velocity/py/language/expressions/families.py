"""All expression operators, by family. Importing this module registers them."""

from velocity.py.language.expressions import (
    accumulated,
    arithmetic,
    comparison,
    conversions,
    date_parse,
    date_parts,
    date_text,
    date_units,
    lists,
    logic,
    objects,
    patterns,
    sets,
    strings,
    trigonometry,
    variables,
)
from velocity.py.language.expressions.registry import OPERATORS

__all__ = ["FAMILIES", "OPERATORS"]

FAMILIES = (
    logic, comparison, arithmetic, trigonometry, strings, patterns, lists, sets, variables,
    accumulated, objects, conversions, date_parts, date_units, date_text, date_parse,
)  # fmt: skip
