"""The tables of docs/reference/aggregation-operators.md are those of the declarations."""

from __future__ import annotations

import importlib.util
from pathlib import Path

ROOT = Path(__file__).parents[2]


def test_the_tables_are_up_to_date():
    spec = importlib.util.spec_from_file_location("language_page", ROOT / "tools/language_page.py")
    tool = importlib.util.module_from_spec(spec)
    spec.loader.exec_module(tool)
    text = tool.PAGE.read_text(encoding="utf-8")
    assert tool.page(text) == text, "run python tools/language_page.py"
    for name, table in tool.tables().items():
        assert table.count("\n| `$") >= 11, name
        for line in table.splitlines():
            assert not line.endswith("|  |"), f"says nothing: {line}"
