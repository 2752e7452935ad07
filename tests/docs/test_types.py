"""The examples that a new user copies first pass mypy and pyright."""

import ast

import pytest

from support.claims import sources
from support.manual import blocks_of, read_page
from support.type_checkers import CHECKERS, type_check

pytestmark = pytest.mark.unsampled


def program_of(page):
    """Return the Python examples of a page, each at its line number in the page."""
    program = ""
    for block in blocks_of(read_page(page)):
        if block.language == "python":
            program += "\n" * (block.line - 1 - program.count("\n")) + block.source
    return program


@pytest.mark.slow
@pytest.mark.parametrize("page", ["README.md", "docs/getting-started/tutorial.md"])
@pytest.mark.parametrize("checker", CHECKERS)
def test_the_examples_have_no_type_errors(checker, page, tmp_path):
    program = program_of(page)
    done = type_check(checker, program, tmp_path)
    assert done.returncode == 0, done.stdout + done.stderr
    done = type_check(checker, f"{program}with db.queue('q').claim(wait=5): pass\n", tmp_path)
    assert done.returncode == 1 and "None" in done.stdout, done.stdout + done.stderr


def may_return_no_job(node):
    if isinstance(node, ast.Await):
        node = node.value
    is_claim = isinstance(node, ast.Call) and getattr(node.func, "attr", "") == "claim"
    return is_claim and "wait=None" not in map(ast.unparse, node.keywords)


def test_no_example_uses_a_claim_without_testing_for_none():
    unchecked = []
    for name, source in sources().items():
        for parent in ast.walk(ast.parse(source.code)):
            has_claim = any(map(may_return_no_job, ast.iter_child_nodes(parent)))
            if has_claim and not isinstance(parent, (ast.NamedExpr, ast.Await)):
                unchecked.append(name)
    assert not unchecked
