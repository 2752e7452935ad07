"""Generates the tables of docs/reference/aggregation-operators.md from the operators' docstrings.

    python tools/language_page.py

Each table replaces the text between <!-- NAME --> and <!-- end -->. Operators with the same syntax
and description share a row. tests/docs/test_language_page.py checks that the page is up to date.
"""

import re
import sys
import textwrap
from collections.abc import Iterable
from importlib import import_module
from pathlib import Path

ROOT = Path(__file__).parents[1]
PAGE = ROOT / "docs/reference/aggregation-operators.md"
TABLE = re.compile(r"<!-- (\w+) -->\n.*?<!-- end -->", re.DOTALL)
# In the order of the page.
STAGE_FAMILIES = ("stages", "reshape", "group", "lookup", "window", "densify", "outputs")
OPERATOR_FAMILIES = (
    "logic", "comparison", "arithmetic", "trigonometry", "strings", "patterns", "lists", "sets",
    "variables", "accumulated", "objects", "conversions", "date_parts", "date_units", "date_text",
    "date_parse",
)  # fmt: skip


def _table(head: str, rows: Iterable[tuple[str, str, str]]) -> str:
    """Format (name, syntax, description) rows as a Markdown table."""
    names: dict[tuple[str, str], list[str]] = {}
    for name, syntax, description in rows:
        names.setdefault((syntax, description.replace("|", "\\|")), []).append(f"`{name}`")
    lines = [f"| {head} | Syntax | Description |", "|---|---|---|"]
    for (syntax, description), group in names.items():
        lines.append(f"| {', '.join(group)} | `{_bracketed(syntax)}` | {description} |")
    return "\n".join(lines)


def _bracketed(syntax: str) -> str:
    """Show several positional arguments as the list in which they are passed."""
    positional = re.fullmatch(r"[\w?, .]+", syntax) and ("," in syntax or syntax == "...")
    return f"[{syntax}]" if positional else syntax


def _expressions() -> str:
    from velocity.py.language.expressions.registry import all_operators

    parts = []
    for family in OPERATOR_FAMILIES:
        module = import_module(f"velocity.py.language.expressions.{family}")
        title, _, rest = (module.__doc__ or "").partition(".")
        own = [each for each in all_operators().values() if each.family == family]
        rows = [(each.name, each.arguments, each.description) for each in own]
        introduction = textwrap.fill(" ".join(rest.split()), 120)
        parts += [f"### {title}", introduction, _table("Operator", rows)]
    return "\n\n".join(filter(None, parts))


def tables() -> dict[str, str]:
    """Return the generated Markdown for each marker name."""
    from velocity.py.language.aggregate.registry import all_stages
    from velocity.py.language.aggregate.window_functions import WINDOW_FUNCTIONS
    from velocity.py.language.expressions.accumulators import ACCUMULATORS

    stages = sorted(all_stages().items(), key=lambda item: STAGE_FAMILIES.index(item[1].family))
    return {
        "stages": _table("Stage", [(name, s.argument, s.description) for name, s in stages]),
        "accumulators": _table(
            "Accumulator", [(name, a.arguments, a.description) for name, a in ACCUMULATORS.items()]
        ),
        "windows": _table(
            "Operator", [(name, w.argument, w.description) for name, w in WINDOW_FUNCTIONS.items()]
        ),
        "expressions": _expressions(),
    }


def page(text: str) -> str:
    """Return the page with its tables regenerated."""
    known = tables()
    return TABLE.sub(lambda found: f"<!-- {found[1]} -->\n{known[found[1]]}\n<!-- end -->", text)


if __name__ == "__main__":
    sys.path.insert(0, str(ROOT))
    PAGE.write_text(page(PAGE.read_text(encoding="utf-8")), encoding="utf-8")
