"""Writes the tables of docs/reference/aggregation-operators.md from the declarations of stages and operators.

    python tools/language_page.py

A table stands between <!-- NAME --> and <!-- end -->. A test sees that the page is up to date.
"""

from __future__ import annotations

import re
import sys
from collections.abc import Iterable
from pathlib import Path

ROOT = Path(__file__).parents[1]
PAGE = ROOT / "docs/reference/aggregation-operators.md"
TABLE = re.compile(r"<!-- (\w+) -->\n.*?<!-- end -->", re.DOTALL)


def _table(head: str, rows: Iterable[tuple[str, str, str]]) -> str:
    lines = [f"| {head} | takes | |", "|---|---|---|"]
    for name, argument, description in rows:
        description = description.replace("|", "\\|")
        lines.append(f"| `{name}` | `{argument}` | {description} |")
    return "\n".join(lines)


def _expressions() -> str:
    from velocity.py.language.expressions.families import FAMILIES, OPERATORS

    parts = []
    for family in FAMILIES:
        title, _, rest = (family.__doc__ or "").partition(".")
        own = [each for each in OPERATORS.values() if each.family == family.__name__.split(".")[-1]]
        rows = [(each.name, each.arguments, each.description) for each in own]
        text = " ".join(rest.split())
        parts.append(f"**{title}.** {text}".rstrip() + f"\n\n{_table('operator', rows)}")
    return "\n\n".join(parts)


def tables() -> dict[str, str]:
    """Each table by its name."""
    from velocity.py.language.aggregate.declared import FILES, STAGES
    from velocity.py.language.aggregate.window_functions import WINDOW_FUNCTIONS
    from velocity.py.language.expressions.accumulators import ACCUMULATORS

    files = [each.__name__ for each in FILES]
    stages = sorted(STAGES.items(), key=lambda item: files.index(item[1].compile.__module__))
    return {
        "stages": _table("stage", [(name, s.argument, s.description) for name, s in stages]),
        "accumulators": _table(
            "accumulator", [(name, a.arguments, a.description) for name, a in ACCUMULATORS.items()]
        ),
        "windows": _table(
            "operator", [(name, w.argument, w.description) for name, w in WINDOW_FUNCTIONS.items()]
        ),
        "expressions": _expressions(),
    }


def page(text: str) -> str:
    """The page with its tables as the declarations are."""
    known = tables()
    return TABLE.sub(lambda found: f"<!-- {found[1]} -->\n{known[found[1]]}\n<!-- end -->", text)


if __name__ == "__main__":
    sys.path.insert(0, str(ROOT))
    PAGE.write_text(page(PAGE.read_text(encoding="utf-8")), encoding="utf-8")
