"""Messages, help texts, examples and pages install from a clone or a URL, and name real extras.

The project is not on PyPI, where its name would fail or install someone else's package.
"""

import re

import pytest

from support.manual import ROOT

pytestmark = pytest.mark.unsampled

FROM_THE_INDEX = re.compile(
    r"""(?<!part\ of\ the\ extra\ )velocity(?:db)?\[[\w,{} -]+\](?!\ @\ )
    | \b(?:(?:pip[3x]?|conda|tool)\s+install|(?:uv|poetry)\s+add)\s+(?:-\S+\s+)*
      ["'`]?velocity(?:db)?(?![\w\[/-]|\ @\ )""",
    re.IGNORECASE | re.VERBOSE,
)
EXTRAS = re.compile(
    r'(?:"\.|velocitydb)\[([\w,]+)\]|`(\w+)`\s+extra\b|missing_extra\(.*, "(\w+)"\)'
)


@pytest.fixture(scope="module")
def texts():
    paths = list(ROOT.glob("*.md"))
    for folder in ("bench", "docs", "examples", "tools", "velocity"):
        paths += (ROOT / folder).rglob("*")
    suffixes = ".md .py .pyi .pyx .pxi .js .html .sh .yml .yaml .toml .ipynb".split()
    return {str(p.relative_to(ROOT)): p.read_text() for p in paths if p.suffix in suffixes}


def test_nothing_installs_the_project_from_the_index(texts):
    assert FROM_THE_INDEX.search("Install `velocitydb[huey]`")
    assert FROM_THE_INDEX.search("pip install -U velocitydb")
    assert [name for name, text in texts.items() if FROM_THE_INDEX.search(text)] == []


def test_one_function_words_the_advice_in_messages(texts):
    found = [n for n, text in texts.items() if n.startswith("velocity") and 'install ".[' in text]
    assert found == ["velocity/py/runtime/extras.py"]


def test_every_named_extra_exists(texts):
    section = (ROOT / "pyproject.toml").read_text().split("optional-dependencies]")[1]
    declared = set(re.findall(r"^(\w+) = ", section.split("\n[")[0], re.MULTILINE))
    found = EXTRAS.findall("\n".join(texts.values()))
    named = {extra for groups in found for extra in "".join(groups).split(",")}
    assert "cluster" in named and named - declared == set()
