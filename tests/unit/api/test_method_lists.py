"""The method table is the only list of methods: another one would silently omit a new method."""

import ast
import re
from pathlib import Path

import pytest

import velocity.py
from velocity.py.api.methods import CLUSTER_OPERATIONS, METHODS, WIRE_METHODS

SOURCE = Path(velocity.py.__file__).parent
ROWS = METHODS | WIRE_METHODS | CLUSTER_OPERATIONS
NAMES = {name for name, row in ROWS.items() if not row.is_property} - {"collection", "number"}
AFFIXES = {"_many", "_where", "_cursor", "queue_", "find_one", "find_one_and_"}

EXEMPT = {
    "cluster/state/closed.py": "a versioned format",
    "tools/simulation/workload.py": "the arguments of each method; a test requires all methods",
    "api/transactions/batch.py": "the kinds of a BatchOperation",
    "tools/cli/common/groups.py": "commands",
    "mongodb/client/connection.py": "MongoDB's commands and privileges",
    "mongodb/maintenance/replay.py": "MongoDB's change events",
    "mongodb/streams/selection.py": "MongoDB's change events",
    "cluster/writes/validation.py": "a check for each call in closed.py, without a default",
}


def strings(nodes):
    return [each.value for each in nodes if isinstance(each, ast.Constant)]


def lists_in(text):
    """Yield the line of each list of method names. A dict may map names to implementations."""
    tree = ast.parse(text)
    types = {node.slice for node in ast.walk(tree) if isinstance(node, ast.Subscript)}  # Literal
    for node in ast.walk(tree):
        listed = []
        if isinstance(node, (ast.List, ast.Set, ast.Tuple)) and node not in types:
            listed = strings(node.elts)
        elif isinstance(node, ast.Dict) and len(strings(node.values)) == len(node.values):
            listed = strings(node.keys)
        elif isinstance(node, ast.Call) and isinstance(node.func, ast.Attribute):
            if node.func.attr == "split":
                listed = [word for each in strings([node.func.value]) for word in each.split()]
            elif node.func.attr in ("startswith", "endswith") and AFFIXES & {*strings(node.args)}:
                yield node.lineno
        if len(NAMES.intersection(listed)) > max(1, len(listed) / 2):
            yield node.lineno


@pytest.mark.parametrize(
    "text",
    [
        'name in ("batch", "transact")',
        '{"members", "leader"}',
        '{"find_one": "find", "pop": "delete"}',
        '"get put".split()',
        'name.endswith("_many")',
    ],
)
def test_a_list_is_recognized(text):
    assert list(lists_in(text)) == [1]


def test_no_module_has_its_own_list_of_methods():
    found = {}
    for path in SOURCE.rglob("*.py"):
        text = path.read_text(encoding="utf-8")
        if not (NAMES | AFFIXES).isdisjoint(re.findall(r'"(\w+)', text)):  # saves parsing
            if lines := list(lists_in(text)):
                found[path.relative_to(SOURCE).as_posix()] = lines
    unexpected = {path: lines for path, lines in found.items() if path not in EXEMPT}
    assert unexpected == {}, "add a column to velocity/py/api/methods.py instead"
    assert found.keys() == EXEMPT.keys()
