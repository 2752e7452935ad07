"""The tables of docs/reference/aggregation-operators.md match the registered operators."""

import importlib.util
import re
from pathlib import Path

import pytest

from velocity.py.language.aggregate.registry import all_stages
from velocity.py.language.aggregate.window_functions import WINDOW_FUNCTIONS
from velocity.py.language.expressions.accumulators import ACCUMULATORS
from velocity.py.language.expressions.registry import all_operators

ROOT = Path(__file__).parents[2]
REGISTRIES = {
    "stages": all_stages(),
    "accumulators": ACCUMULATORS,
    "windows": WINDOW_FUNCTIONS,
    "expressions": all_operators(),
}


@pytest.fixture(scope="module")
def tool():
    spec = importlib.util.spec_from_file_location("language_page", ROOT / "tools/language_page.py")
    module = importlib.util.module_from_spec(spec)
    spec.loader.exec_module(module)
    return module


def test_the_tables_are_up_to_date(tool):
    text = tool.PAGE.read_text(encoding="utf-8")
    assert tool.page(text) == text, "run python tools/language_page.py"
    assert [name for name, table in tool.tables().items() if table not in text] == []


@pytest.mark.parametrize("table", REGISTRIES)
def test_every_operator_is_described_once(tool, table):
    rows = re.findall(r"^\| (`\$.*?) \| (.*?) \| (.*) \|$", tool.tables()[table], re.MULTILINE)
    listed = [name for names, _, _ in rows for name in re.findall(r"\$\w+", names)]
    assert len(listed) >= 11
    assert sorted(listed) == sorted(REGISTRIES[table])
    for names, syntax, description in rows:
        assert description, f"{names} has no description"
        assert not re.search(r"\b_(?!id\b)", syntax + description), f"{names} shows a private name"
