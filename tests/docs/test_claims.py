"""Every example that claims safety under concurrency has a test with concurrent workers."""

import ast

import pytest

from support.claims import CALLS, docstrings, sections, sources
from support.manual import ROOT

pytestmark = pytest.mark.unsampled

# Examples near words that are not a claim about their code, with the subject of those words.
NO_CLAIM = {
    "docs/integrations/django.md#enqueue-after-the-commit": "the name of Django's `atomic`",
    "velocity/py/api/open.py#open": "`share`, which the example does not pass",
    "velocity/py/api/typed/collection.py#TypedCollection": "methods that the example does not call",
}


def raced_examples():
    for path in ROOT.glob("tests/**/test_*.py"):
        if "mark.races(" in (text := path.read_text(encoding="utf-8")):
            for node in ast.walk(ast.parse(text)):
                if isinstance(node, ast.Call) and getattr(node.func, "attr", "") == "races":
                    yield ast.literal_eval(node.args[0])


def test_every_claim_has_a_race():
    known = {*raced_examples(), *NO_CLAIM}
    missing = {n: each.claims for n, each in sources().items() if each.claims and n not in known}
    assert not missing, 'see "Examples under concurrency" in CONTRIBUTING.md'
    assert known <= set(sources())


@pytest.mark.parametrize("name", NO_CLAIM)
def test_an_exemption_is_needed_and_covers_no_call(name):
    assert sources()[name].claims and not CALLS.search(sources()[name].code)


@pytest.mark.parametrize(
    ("prose", "code", "is_claim"),
    [
        ("It is applied exactly\nonce.", "pay()", True),
        ("No two workers get it.", "take()", True),
        ("A deposit:", "with db.transaction() as tx: pay(tx)", True),
        ("It returns at once.", "users.get('ada')", False),
    ],
)
def test_claims_are_found_in_pages_and_docstrings(prose, code, is_claim):
    page = dict(sections("page", f"# Atomic\n\n## A part\n\n{prose}\n\n```python\n{code}\n```\n"))
    module = dict(docstrings("module", f'def f():\n    """{prose}\n\n    >>> {code}\n    """'))
    assert bool(page["page#a-part"].claims) == bool(module["module#f"].claims) == is_claim
