"""The examples of the manual run twice in one directory, and print what their page shows."""

import os
import re
import shlex
import subprocess
import sys

import pytest

from support.manual import PAGES, ROOT, blocks_of, read_page, run_examples
from support.waiting import DEADLINE
from velocity.py.tools.cli.program import make_parser

pytestmark = pytest.mark.unsampled

# Libraries that are not installed for every interpreter.
NEEDED = {
    "docs/guides/dataframes.md": "pandas",
    "docs/guides/full-text-search.md": "tantivy",
    "docs/guides/multiple-processes.md": "flask",
    "docs/guides/changing-models.md": "pydantic",
    "docs/guides/typed-collections.md": "pydantic",
    "docs/integrations/fastapi.md": "fastapi",
    "docs/integrations/apscheduler.md": "apscheduler",
    "docs/integrations/celery.md": "celery",
    "docs/integrations/huey.md": "huey",
    "docs/integrations/django.md": "django",
}


def pages_with(*languages):
    return [
        page
        for page in PAGES
        if any(block.language in languages for block in blocks_of(read_page(page)))
    ]


@pytest.mark.slow
@pytest.mark.parametrize("page", pages_with("python", "console"))
@pytest.mark.filterwarnings("error::velocity.UsageWarning")
def test_examples_run_twice(page, tmp_path, monkeypatch):
    if page in NEEDED:
        pytest.importorskip(NEEDED[page])
    monkeypatch.chdir(tmp_path)
    for _ in range(2):
        run_examples(str(ROOT / page), read_page(page))


@pytest.mark.parametrize("page", pages_with("sh"))
def test_commands_that_are_not_run_are_valid(page):
    text = "".join(block.source for block in blocks_of(read_page(page)) if block.language == "sh")
    targets = re.search(r"^\.PHONY: (.*)", read_page("Makefile"), re.MULTILINE)[1].split()
    for line in text.replace("\\\n", " ").splitlines():
        words = shlex.split(re.split(r" [|&<>]", line)[0], comments=True)
        if words[:1] == ["velocity"]:
            make_parser().parse_args(words[1:])
        elif words[:1] == ["make"]:
            assert words[1] in targets


@pytest.mark.parametrize("page", PAGES)
def test_no_block_escapes_the_tests_or_shows_assertions(page):
    text = read_page(page)
    assert not re.search(r"^ +```", text, re.MULTILINE), "indented blocks are not run"
    for block in blocks_of(text):
        assert block.language, f"line {block.line}: the block has no language"
        if block.language == "python":
            assert not re.search(r"^\s*assert ", block.source, re.MULTILINE), block.line


@pytest.mark.parametrize(
    "text",
    [
        "```python\nprint(1)\n```\n",
        "```python\nprint(1)\n```\n\n```text\n2\n```\n",
        "```python\nn = 1\n```\n\n<!-- check\nassert n == 2\n-->\n",
        "```console\n$ echo 1\n2\n```\n",
        "```console\n$ true\n$ false\n```\n",
    ],
)
def test_a_wrong_example_fails(text):
    with pytest.raises(AssertionError):
        run_examples("page", text)


def test_the_readme_can_be_pasted_into_an_interpreter(tmp_path):
    """The interactive interpreter ends a block at a blank line, and only there."""
    examples = [block for block in blocks_of(read_page("README.md")) if block.language == "python"]
    done = subprocess.run(
        [sys.executable, "-i", "-q"],
        input="\n".join(block.source for block in examples) + "\n",
        capture_output=True,
        text=True,
        cwd=tmp_path,
        env=os.environ | {"PYTHONPATH": str(ROOT), "PYTHONWARNINGS": ""},
        timeout=DEADLINE,
    )
    assert "Error" not in done.stderr, done.stderr
    shown = "".join(block.output for block in examples).splitlines()
    assert shown and set(shown) <= set(done.stdout.splitlines())
