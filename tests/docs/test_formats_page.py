"""docs/internals/formats.md lists exactly the operations that the Raft log may carry."""

import re

from support.manual import read_page
from velocity.py.api.methods import MERGE, METHODS
from velocity.py.cluster.state import closed, operations, steps

SECTION = read_page("docs/internals/formats.md").split("### Closed operations")[1].split("\n#")[0]


def names_in_row(title: str) -> set[str]:
    [cell] = re.findall(rf"^\| {title} \| (.*) \|$", SECTION, re.MULTILINE)
    return set(re.findall(r"`(.+?)`", cell))


def test_the_closed_calls_are_listed():
    always = {METHODS[name].wire for name in closed.DETERMINISTIC_CALLS}
    assert names_in_row("Calls with any arguments") == always
    possible = {
        each.wire for name, each in METHODS.items() if closed.is_deterministic(name, (), {})
    }
    assert names_in_row("Calls with only closed updates, and no filters") == possible - always


def test_the_closed_operators_are_listed():
    assert names_in_row("Operators of a deterministic update") == closed.UPDATE_OPERATORS
    assert names_in_row("Operators of a deterministic filter") == closed.FILTER_OPERATORS


def test_the_operations_that_exist_only_in_the_log_are_listed():
    names = vars(operations) | vars(steps)
    constants = (value for name, value in names.items() if name.isupper())
    declared = {each for each in constants if isinstance(each, str) and each.startswith("_")}
    assert set(re.findall(r"^\| `(\w+)` \|", SECTION, re.MULTILINE)) == {*declared, MERGE}
