"""The data that earlier releases stored in MongoDB or a third-party backend stays usable."""

import shutil

import pytest

import velocity
from support.releases.archives import each_store
from support.releases.databases import ExpectedDatabase
from support.releases.file_backend import FileBackend
from support.releases.legacy import check_native_values
from support.waiting import DEADLINE
from velocity.backend import register_backend

pytestmark = pytest.mark.slow


@pytest.fixture(scope="session")
def file_scheme():
    """The URL scheme of the backend that wrote the stores."""
    register_backend("jsonfile", FileBackend)
    return "jsonfile"


@pytest.fixture
def mongodb_url(archive):
    """The URL of a private replica set, into which the store's dump has been loaded."""
    pytest.importorskip("pymongo")
    if shutil.which("mongod") is None:
        pytest.skip("mongod is not on PATH")
    from support.mongodb import new_servers
    from support.mongodb_dumps import stored_database

    with new_servers() as servers:
        [port] = servers.replica_set("release")
        url = f"mongodb://127.0.0.1:{port}/shop"
        with stored_database(url) as database:
            load_dump(database, archive.path / archive.manifest["mongodb"])
        yield url


def load_dump(database, file):
    """Load a file that has one BSON document per collection or view, using only PyMongo."""
    import bson
    from bson.raw_bson import DEFAULT_RAW_BSON_OPTIONS

    for each in bson.decode_all(file.read_bytes(), DEFAULT_RAW_BSON_OPTIONS):
        database.command({"create": each["name"], **each["options"]})
        if each["indexes"]:
            database.command({"createIndexes": each["name"], "indexes": each["indexes"]})
        if each["documents"]:
            database[each["name"]].insert_many(each["documents"], bypass_document_validation=True)


def check_database(url, manifest):
    expected = ExpectedDatabase(manifest)
    with velocity.connect(url, timeout=DEADLINE) as db:
        expected.check_and_write(db)
    with velocity.connect(url, timeout=DEADLINE) as db:
        expected.check_and_compact(db)
        check_native_values(db)


@each_store("storage backend")
def test_third_party_database_is_intact_and_writable(archive, file_scheme):
    file = archive.path / archive.manifest["backend"]
    check_database(f"{file_scheme}://{file}", archive.manifest)


@each_store("mongodb")
def test_mongodb_database_is_intact_and_writable(archive, mongodb_url):
    check_database(mongodb_url, archive.manifest)
