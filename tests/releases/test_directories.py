"""The data directories of earlier releases open intact, and accept writes, in every mode."""

import pytest

from support.releases.archives import each_store
from support.releases.databases import ExpectedDatabase

pytestmark = pytest.mark.slow


class ExpectedSearches(ExpectedDatabase):
    def check_queries(self, db):
        for name, text, ids in self.manifest["search"]:
            assert sorted(hit.id for hit in db[name].search(text, limit=1000)) == ids, text


@each_store("database", "search")
def test_directory_is_intact_and_writable(archive):
    ExpectedDatabase(archive.manifest).check_directory(archive.path)


@each_store("search")
def test_full_text_search_finds_the_same_documents(archive):
    pytest.importorskip("tantivy")
    ExpectedSearches(archive.manifest).check_directory(archive.path)
