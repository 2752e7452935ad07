"""The search index on disk survives restarts and SIGKILL.

It is rebuilt if it is missing, corrupt or too far behind.
"""

import errno
import shutil

import pytest

import velocity
from support.faults import fault
from support.processes.children import spawn
from support.searching import declare, found
from support.threads import run_threads
from velocity import StorageError
from velocity.py.embedded.search.index import SearchIndex

pytestmark = pytest.mark.needs("internals")


def fill(db, count=200):
    articles = declare(db.create_collection("articles"))
    articles.put_many((f"a{n}", {"title": f"word{n % 10}", "n": n}) for n in range(count))
    return articles


@pytest.fixture
def builds(monkeypatch):
    """Return a list that grows with each full build of an index."""
    made = []
    build = SearchIndex._build

    def counted(self):
        made.append(self)
        build(self)

    monkeypatch.setattr(SearchIndex, "_build", counted)
    return made


def directory(store):
    (path,) = (store.path / "search").iterdir()
    return path


def test_index_persists_and_applies_later_writes(builds, durable):
    articles = fill(durable.open())
    assert len(found(articles, "word7", limit=100)) == 20
    articles.put("late", {"title": "word7"})
    articles.delete("a7")
    articles = durable.reopen()["articles"]
    articles.put("later", {"title": "word7"})
    hits = found(articles, "word7", limit=100)
    assert len(hits) == 21 and {"late", "later"} < set(hits) and "a7" not in hits
    assert len(builds) == 1


def test_verify_accepts_search_index_files(durable):
    db = durable.open()
    fill(db)
    db["articles"].search("word1")
    durable.close()
    durable.verify()


def damage(path, how):
    if how == "missing":
        shutil.rmtree(path)
    elif how == "no state":
        (path / "STATE").unlink()
    elif how == "state":
        (path / "STATE").write_text("{")
    elif how == "meta":
        (path / "meta.json").write_text("{")
    elif how == "no meta":
        (path / "meta.json").unlink()
    else:
        for file in path.glob(f"*.{how}"):
            data = bytearray(file.read_bytes())
            data[len(data) // 2] ^= 1
            file.write_bytes(data)


@pytest.mark.parametrize(
    "how", ["missing", "no state", "state", "meta", "no meta", "term", "idx", "pos", "store"]
)
def test_corrupt_index_is_rebuilt(how, builds, persistent):
    articles = fill(persistent.open())
    articles.search("word7")
    persistent.close()
    damage(directory(persistent), how)
    articles = persistent.open()["articles"]
    assert len(found(articles, "word7", limit=100)) == 20
    assert len(builds) == 2
    persistent.close()
    assert len(found(persistent.open()["articles"], "word7", limit=100)) == 20
    assert len(builds) == 2


def test_search_survives_deletion_of_its_files(builds, persistent):
    articles = fill(persistent.open())
    articles.search("word7")
    shutil.rmtree(directory(persistent))
    articles.put("late", {"title": "word7"})
    assert len(found(articles, "word7", limit=100)) == 21


def test_index_is_rebuilt_after_its_history_is_compacted(builds, durable):
    articles = fill(durable.open())
    articles.search("word7")
    db = durable.reopen()
    articles = db["articles"]
    articles.delete("a7")
    articles.put("late", {"title": "word7"})
    db.compact()
    hits = found(articles, "word7", limit=100)
    assert len(hits) == 20 and "late" in hits and "a7" not in hits
    assert len(builds) == 2


def test_memory_only_index_is_rebuilt_after_falling_behind(builds):
    with velocity.open() as db:
        articles = fill(db)
        articles.search("word7")
        for n in range(20):
            articles.put(f"large{n}", {"title": "large", "n": n, "body": "x" * 1_000_000})
        assert len(found(articles, "large", limit=100)) == 20
        assert len(found(articles, "word7", limit=100)) == 20
        assert len(builds) == 2


def test_drop_collection_removes_the_index_files(persistent):
    db = persistent.open()
    fill(db).search("word7")
    db.drop_collection("articles")
    assert list((persistent.path / "search").iterdir()) == []


def test_leftover_index_files_are_removed(persistent):
    db = persistent.open()
    articles = fill(db)
    (persistent.path / "search" / "999").mkdir(parents=True)
    articles.search("word7")
    assert directory(persistent).name.split("-")[0] == str(articles._number)


def test_index_is_rebuilt_after_a_failed_log_sync(persistent, builds):
    """The index is not saved with changes that the log may have lost."""
    db = persistent.open()
    articles = fill(db)
    articles.search("word7")
    db.flush()
    with fault("commit", errno.EIO):
        articles.put("late", {"title": "word7"})
        assert len(found(articles, "word7", limit=100)) == 21
    with pytest.raises(StorageError):
        db.close()
    assert len(found(persistent.open()["articles"], "word7", limit=100)) in (20, 21)
    assert len(builds) == 2


@pytest.mark.slow
def test_index_matches_the_documents_after_kills(durable):
    """The child writes and searches documents. Acknowledged ones are found after SIGKILL."""
    settings = durable.settings()
    acknowledged = 0
    for _ in range(5):
        child = spawn("search", settings, acknowledged)
        acknowledged = (child.read_until(12) + child.kill())[-1]
    articles = durable.open()["articles"]
    for word in ("all", "more"):
        there = [doc.id for doc in articles.scan() if word in doc["title"]]
        assert sorted(found(articles, word, limit=10_000)) == sorted(there)
    assert len(articles) >= acknowledged


@pytest.mark.slow
def test_concurrent_writes_and_searches(store):
    articles = fill(store.open())

    def work(number):
        for turn in range(60):
            id = f"t{number}-{turn}"
            articles.put(id, {"title": f"thread{number}"})
            assert id in found(articles, f"thread{number}", limit=1000)
            if turn % 3 == 0:
                articles.delete(id)
                assert id not in found(articles, f"thread{number}", limit=1000)

    run_threads(work, 4)
    assert len(found(articles, "thread*", limit=1000)) == 4 * 40


def test_index_stays_with_its_renamed_database(persistent):
    """Each index stays with its own database, even if the path now refers to another."""
    old = persistent.open()
    olds = fill(old)
    assert len(found(olds, "word7", limit=100)) == 20
    persistent.path.rename(persistent.path.with_name("before"))
    with velocity.open(persistent.path) as new:
        news = declare(new.create_collection("articles"))
        news.put("a", {"title": "new"})
        assert found(news, "new") == ["a"]
        olds.put("late", {"title": "word7"})
        assert len(found(olds, "word7", limit=100)) == 21
        olds.put("later", {"title": "word7"})
        old.close()
        news.put("b", {"title": "newer"})
        assert found(news, "newer") == ["b"]
    with velocity.open(persistent.path) as new:
        assert sorted(found(new["articles"], "new*")) == ["a", "b"]
        assert found(new["articles"], "word7") == []
    with velocity.open(persistent.path.with_name("before")) as old:
        assert len(found(old["articles"], "word7", limit=100)) == 22


def test_search_works_after_the_directory_is_deleted(persistent):
    db = persistent.open()
    articles = fill(db)
    articles.search("word7")
    shutil.rmtree(persistent.path)
    articles.put("late", {"title": "word7"})
    assert len(found(articles, "word7", limit=100)) == 21
    with pytest.raises(StorageError):
        db.close()
    assert not persistent.path.exists()


@pytest.fixture
def deletes(monkeypatch):
    """Lower the limit on buffered deletes, and return a list of their number at each commit."""
    counts = []
    commit = SearchIndex._apply_deletes

    def counted(self):
        counts.append(self._deletes)
        commit(self)

    monkeypatch.setattr(SearchIndex, "_apply_deletes", counted)
    monkeypatch.setattr("velocity.py.embedded.search.index.DELETES_MAX", 300)
    return counts


def test_buffered_deletes_are_bounded(builds, deletes, durable):
    articles = fill(durable.open(), 1000)
    assert len(found(articles, "word1", limit=1000)) == 100
    assert deletes == [0]
    articles.put_many((f"a{n}", {"title": "changed"}) for n in range(1000))
    assert len(found(articles, "changed word1", limit=2000)) == 1000
    assert sum(deletes) == 1000 and max(deletes) < 600
    assert len(found(durable.reopen()["articles"], "changed", limit=2000)) == 1000
    assert len(builds) == 1


def test_document_written_during_a_build_is_indexed_once(deletes, durable, monkeypatch):
    articles = fill(durable.open(), 1000)
    add = SearchIndex._add

    def add_and_write(self, document):
        add(self, document)
        if document.id == "a1":
            articles.put("a999", {"title": "changed"})

    monkeypatch.setattr(SearchIndex, "_add", add_and_write)
    monkeypatch.setattr("velocity.py.embedded.search.index.FEED_INTERVAL", 10)
    assert found(articles, "changed") == ["a999"]
    assert max(deletes) == 300
