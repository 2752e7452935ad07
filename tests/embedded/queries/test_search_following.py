"""Search in a read-only process starts from the owner's index and applies later writes."""

import os
import signal
from pathlib import Path

import pytest

import velocity
from support.processes.owner import Owner
from support.searching import found
from support.waiting import waitpid
from velocity.py.embedded.search import follower
from velocity.py.embedded.search.index import SearchIndex

FILL = """
from support.searching import declare
articles = declare(db.create_collection("articles"))
articles.put_many((f"a{n}", {"title": f"word{n % 10}"}) for n in range(200))
assert len(articles.search("word7", limit=100)) == 20
"""


@pytest.fixture
def owner(tmp_path):
    with Owner(tmp_path / "data") as owner:
        owner.do(FILL)
        yield owner


@pytest.fixture
def left(tmp_path, monkeypatch):
    """Return the directory where read-only processes keep their index files."""
    (tmp_path / "memory").mkdir()
    monkeypatch.setattr(follower, "MEMORY", str(tmp_path / "memory"))
    return tmp_path / "memory"


@pytest.fixture
def builds(monkeypatch):
    """Return a list that grows with each full build of an index."""
    made, build = [], SearchIndex._build
    monkeypatch.setattr(SearchIndex, "_build", lambda self: (made.append(self), build(self)))
    return made


def test_reader_starts_from_the_owners_index(owner, left, builds, tmp_path):
    owner.do(
        'articles.delete("a7"); articles.put("late", {"title": "word7"})'
    )  # the index has not seen these
    with velocity.open(tmp_path / "data", read_only=True) as reader:
        articles = reader["articles"]
        assert set(found(articles, "word7", limit=100)) == {
            "late",
            *(f"a{n}" for n in range(17, 200, 10)),
        }
        owner.do(
            'articles.put("later", {"title": "word7"}); articles.search("word7"); db.compact()'
        )
        reader.refresh()
        assert {"late", "later"} < set(found(articles, "word7", limit=100))
        owner.do(
            'db.close(); db = velocity.open(db.config.data_dir); db["articles"].search("word7")'
        )  # in new files
        owner.do('db["articles"].put("last", {"title": "word7"})')
        reader.refresh()
        assert "last" in found(articles, "word7", limit=100)
        assert not builds
        assert len(list(left.iterdir())) == 1
    assert not list(left.iterdir())


def test_results_match_the_owners(owner, left, tmp_path):
    owner.do('scores = [(hit.id, hit.score) for hit in articles.search("word3 word4", limit=30)]')
    with velocity.open(tmp_path / "data", read_only=True) as reader:
        hits = [(hit.id, hit.score) for hit in reader["articles"].search("word3 word4", limit=30)]
        owner.do(f"assert scores == {hits!r}")


@pytest.mark.parametrize("damaged", ["STATE", "meta.json", "*.idx", "nothing can be written"])
def test_index_is_rebuilt_if_the_owners_is_unusable(
    owner, left, builds, tmp_path, damaged, monkeypatch
):
    (index,) = (tmp_path / "data/search").iterdir()
    if damaged.startswith("nothing"):
        for variable in ("TMPDIR", "TEMP", "TMP"):
            monkeypatch.delenv(variable, raising=False)
        monkeypatch.setattr(follower, "MEMORY", str(tmp_path / "none"))
        monkeypatch.setattr(follower.tempfile, "gettempdir", lambda: str(tmp_path / "none"))
    for path in index.glob(damaged):
        path.write_bytes(b"]" + path.read_bytes()[1:])
    with velocity.open(tmp_path / "data", read_only=True) as reader:
        assert len(found(reader["articles"], "word7", limit=100)) == 20
        assert len(builds) == 1


def test_files_of_a_killed_reader_are_removed(owner, left, tmp_path):
    with Owner(tmp_path / "data", read_only=True) as reader:
        reader.do(
            f"from velocity.py.embedded.search import follower; follower.MEMORY = {str(left)!r}"
        )
        reader.do('assert len(db["articles"].search("word7", limit=100)) == 20')
        reader.stop(signal.SIGKILL)
    (killed,) = left.iterdir()
    with velocity.open(tmp_path / "data", read_only=True) as reader:
        reader["articles"].search("word7")
        (own,) = left.iterdir()
        assert own != killed
        pid = os.fork()
        if not pid:
            reader.close()
            os._exit(0)
        waitpid(pid)
        assert Path(own).exists()
