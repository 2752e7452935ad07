"""No test waits without a deadline, and no child writes to a pipe that may go unread.

A line that has to break a rule gives the reason in a comment: `# no deadline: ...`.
"""

import ast
import re
from pathlib import Path

import pytest

TESTS = Path(__file__).parents[1]
HELPERS = {TESTS / "support" / "waiting.py", TESTS / "support" / "processes" / "programs.py"}

# Calls that have no deadline, and their replacements in support/waiting.py and support/processes/programs.py.
REPLACED = {
    r"(subprocess\.)?Popen": "Program",
    r"asyncio\.run": "run_async",
    r"os\.wait(pid|id|3|4)?": "waitpid",
    r".*\.accept": "accept",
    r".*\.recv": "receive",
}
# Calls that take a timeout, and its position among their arguments (None: keyword only).
TIMEOUT_AT = {
    r"subprocess\.(run|call|check_call|check_output)": None,
    r"(.*\.)?(urlopen|HTTPConnection)": None,
    r"socket\.create_connection": 1,
    r"select\.select": 3,
    r".*\.(wait|join|result|exception|get|acquire)": 0,
    r".*(watch|changes)\.next": 0,
}
PAUSES = ("time.sleep", "os.sched_yield")


def unbounded_call(call: ast.Call) -> str | None:
    name = ast.unparse(call.func)
    for pattern, replacement in REPLACED.items():
        if re.fullmatch(pattern, name):
            return f"use {replacement}() instead of {name}()"
    if any(keyword.arg in ("timeout", "blocking") for keyword in call.keywords):
        return None
    for pattern, position in TIMEOUT_AT.items():
        if re.fullmatch(pattern, name) and (position is None or len(call.args) <= position):
            return f"{name}() needs a timeout: pass DEADLINE, or use join() or wait_until_set()"
    return None


def polls(loop: ast.While) -> bool:
    """Whether the loop is idle, or pauses in every iteration, without checking a clock or a stop flag."""
    if re.search(r"monotonic|is_set", ast.unparse(loop.test)):
        return False
    steps = [ast.unparse(step) for step in loop.body]
    return steps == ["pass"] or any(step.startswith(PAUSES) for step in steps)


def unbounded_waits(node: ast.AST):
    """Yield (line, remedy) for each wait. Awaited calls have the deadline of run_async."""
    if isinstance(node, ast.Await) or (
        isinstance(node, ast.Call)
        and getattr(node.func, "attr", "") in ("create_task", "ensure_future")
    ):
        return
    if (
        isinstance(node, ast.Call)
        and isinstance(node.func, (ast.Name, ast.Attribute))
        and (remedy := unbounded_call(node))
    ):
        yield node.lineno, remedy
    if isinstance(node, ast.While) and polls(node):
        yield node.lineno, "poll with eventually(), repeat_until() or attempts()"
    for child in ast.iter_child_nodes(node):
        yield from unbounded_waits(child)


def complaints(source: str) -> list[str]:
    lines = source.split("\n")
    found = unbounded_waits(ast.parse(source))
    return [
        f"{line}: {remedy}" for line, remedy in found if "# no deadline: " not in lines[line - 1]
    ]


def test_every_wait_has_a_deadline():
    paths = sorted(set(TESTS.rglob("*.py")) - HELPERS)
    found = [
        f"{path.relative_to(TESTS)}:{each}"
        for path in paths
        for each in complaints(path.read_text(encoding="utf-8"))
    ]
    assert not found, "\n".join(found)


@pytest.mark.parametrize(
    ("unbounded", "bounded"),
    [
        ("thread.join()", "join(thread)"),
        ("future.result()", "future.result(DEADLINE)"),
        ("subprocess.run(command)", "subprocess.run(command, timeout=DEADLINE)"),
        ("subprocess.Popen(command)", "Program(command)"),
        ("while not ready(): time.sleep(1)", "eventually(ready)"),
        ("done.wait()", "done.wait()  # no deadline: the parent kills this process"),
    ],
)
def test_the_check_finds_unbounded_waits(unbounded, bounded):
    assert len(complaints(unbounded)) == 1
    assert complaints(bounded) == []
