"""The manual is complete and linked."""

import re
from dataclasses import fields

import pytest

from support.manual import PAGES, ROOT, read_page
from velocity import ClusterConfig, Config
from velocity.py.language.operators import _OPERATORS

LINK = re.compile(r"\]\(([^)#:]+)(?:#[^)]*)?\)")


@pytest.mark.parametrize("page", PAGES)
def test_links_lead_to_files(page):
    folder = (ROOT / page).parent
    assert [each for each in LINK.findall(read_page(page)) if not (folder / each).exists()] == []


def test_every_page_is_in_the_navigation():
    navigation = read_page("mkdocs.yml")
    pages = [page.removeprefix("docs/") for page in PAGES if page != "README.md"]
    assert [page for page in pages if f" {page}\n" not in navigation] == []


def test_every_setting_is_documented():
    table = read_page("docs/reference/configuration.md")
    for setting in (*fields(Config), *fields(ClusterConfig)):
        assert re.search(rf"^\|.*`{setting.name}`.*\|", table, re.MULTILINE), setting.name


def test_every_update_operator_is_documented():
    page = read_page("docs/reference/query-operators.md")
    assert [name for name in _OPERATORS if name not in page] == []
