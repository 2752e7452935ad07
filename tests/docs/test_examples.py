"""Every Python example of the README and the docs runs, in the order of its page."""

from __future__ import annotations

import os
import re
import shlex
import subprocess
import sys
from dataclasses import fields
from pathlib import Path
from types import ModuleType

import pytest

from support.waiting import DEADLINE
from velocity import Config
from velocity.py.language.operators import _OPERATORS

ROOT = Path(__file__).parents[2]
PAGES = ["README.md", *sorted(str(p.relative_to(ROOT)) for p in ROOT.glob("docs/*.md"))]
BLOCK = re.compile(r"^```python\n(.*?)^```", re.MULTILINE | re.DOTALL)
NEEDED = {"docs/columns.md": "pandas", "docs/search.md": "tantivy"}  # not everywhere to be had
LINK = re.compile(r"\]\(([^)#:]+)(?:#[^)]*)?\)")


def examples(page):
    text = (ROOT / page).read_text(encoding="utf-8")
    return [(text[: m.start()].count("\n") + 2, m[1]) for m in BLOCK.finditer(text)]


def test_the_readme_has_examples():
    assert len(examples("README.md")) >= 3


@pytest.mark.parametrize("page", PAGES)
def test_examples_run(page, tmp_path, monkeypatch):
    if page in NEEDED:
        pytest.importorskip(NEEDED[page])
    run_examples(page, tmp_path, monkeypatch)


def run_examples(page, tmp_path, monkeypatch):
    monkeypatch.chdir(tmp_path)
    example = ModuleType("example")  # a dataclass looks for the module it is in
    monkeypatch.setitem(sys.modules, "example", example)
    for line, source in examples(page):
        code = compile("\n" * (line - 1) + source, str(ROOT / page), "exec", dont_inherit=True)
        exec(code, example.__dict__)


def test_the_commands_of_the_tutorial_run_after_its_examples(tmp_path, monkeypatch):
    """So a newcomer gets from nothing to a restored backup."""
    run_examples("docs/tutorial.md", tmp_path, monkeypatch)
    commands = re.findall(
        r"^velocity (.*)", (ROOT / "docs/tutorial.md").read_text(encoding="utf-8"), re.MULTILINE
    )
    environment = os.environ | {"PYTHONPATH": str(ROOT)}
    said = [
        subprocess.run(
            [sys.executable, "-m", "velocity", *shlex.split(command)],
            check=True,
            stdout=subprocess.PIPE,
            text=True,
            cwd=tmp_path,
            env=environment,
            timeout=DEADLINE,
        ).stdout
        for command in commands
    ]
    assert len(commands) >= 4 and "Pinarello" in said[-1]


def test_the_readme_can_be_pasted_into_an_interpreter(tmp_path):
    """There a blank line ends a block, and only a blank line does."""
    text = "\n".join(source for _, source in examples("README.md"))
    environment = os.environ | {"PYTHONPATH": str(ROOT), "PYTHONWARNINGS": ""}
    done = subprocess.run(
        [sys.executable, "-i", "-q"],
        input=text,
        capture_output=True,
        text=True,
        cwd=tmp_path,
        env=environment,
        timeout=DEADLINE,
    )
    assert "Error" not in done.stderr, done.stderr
    assert "Ada 1\n" in done.stdout and "\nJohn Doe 1 " in done.stdout


@pytest.mark.parametrize("page", PAGES)
def test_links_lead_to_files(page):
    targets = LINK.findall((ROOT / page).read_text(encoding="utf-8"))
    missing = [target for target in targets if not ((ROOT / page).parent / target).exists()]
    assert missing == []


def test_every_page_is_in_the_navigation_of_the_site():
    navigation = (ROOT / "mkdocs.yml").read_text(encoding="utf-8")
    pages = [str(path.relative_to(ROOT / "docs")) for path in ROOT.glob("docs/**/*.md")]
    assert [page for page in pages if f"- {page}\n" not in navigation] == []


def test_all_settings_and_operators_are_told():
    table = (ROOT / "docs/settings.md").read_text(encoding="utf-8")
    for setting in fields(Config):
        assert re.search(rf"^\|.*`{setting.name}`.*\|", table, re.MULTILINE), setting.name
    documents = (ROOT / "docs/documents.md").read_text(encoding="utf-8")
    assert [name for name in _OPERATORS if name not in documents] == []
