"""Runs MongoDB's dump tools, and finds the documents that a restore would lose."""

import contextlib
import subprocess

import pymongo
import pytest

import velocity
from support.mongodb import TIMEOUT, new_database
from support.waiting import DEADLINE
from velocity.py.mongodb.definitions import ddl
from velocity.py.mongodb.maintenance import unsealed


@contextlib.contextmanager
def stored_database(url):
    with pymongo.MongoClient(url, timeoutMS=1000 * TIMEOUT) as client:
        yield client.get_default_database()


def invalid_ids(url) -> list[str]:
    """Return the ids of the documents that violate the validators of their collections."""
    with stored_database(url) as database:
        return [
            document["_id"]
            for each in database.list_collections(filter={"options.validator": {"$exists": True}})
            for document in database[each["name"]].find({"$nor": [each["options"]["validator"]]})
        ]


@contextlib.contextmanager
def checking_validators(url):
    """Assert that all documents satisfy each new validator as soon as it is installed."""
    enforce, found = ddl.enforce, []

    def checked(*arguments):
        enforce(*arguments)
        found.append(invalid_ids(url))

    with pytest.MonkeyPatch.context() as patch:
        patch.setattr(ddl, "enforce", checked)
        yield
    assert found and not any(found), found


def migrate(url) -> None:
    """Connect, and wait for the migration even if the machine is busy."""
    with pytest.MonkeyPatch.context() as patch:
        patch.setattr(unsealed, "WAIT_MAX", TIMEOUT)
        velocity.connect(url, timeout=TIMEOUT).close()


def dump(url) -> bytes:
    return subprocess.check_output(["mongodump", f"--uri={url}", "--archive"], timeout=DEADLINE)


@contextlib.contextmanager
def restored(archive: bytes, address: str, *options: str):
    """Yield the URL of a new database with the contents of a dump."""
    with new_database(address) as url:
        names = (
            "--nsFrom=$database$.velocity.$rest$",
            f"--nsTo={url.split('/')[-1]}.velocity.$rest$",
        )
        command = ["mongorestore", f"--host={address}", "--archive", *names, *options]
        subprocess.run(command, input=archive, check=True, timeout=DEADLINE)
        yield url
