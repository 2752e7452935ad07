"""A kill, a power loss or an I/O error at any step of a migration leaves one whole state."""

import errno
import json
import random
import signal
import sys
from contextlib import suppress
from itertools import count

import pytest

from support.crash.disk import Disk, watched, write_files
from support.crash.files import image
from support.crash.power_loss import power_loss
from support.faults import fault
from support.migrating import TYPES, is_migrated, legacy_orders
from support.processes.programs import Program
from support.store import Store
from support.waiting import DEADLINE
from velocity import StorageError
from velocity.py.embedded.backend import engine_of

pytestmark = [pytest.mark.slow, pytest.mark.parametrize("types", [TYPES, {}], ids=["copy", "flag"])]

KILLED = """
import itertools, json, os, signal, sys, velocity
from velocity._core import engine

settings, types, last = json.loads(sys.argv[1])
orders, steps = velocity.open(**settings)["orders"], itertools.count()

def step(point, *_):
    if point != "read" and next(steps) == last:
        os.kill(os.getpid(), signal.SIGKILL)

engine.file_watch(step)
orders.migrate_types(types)
os._exit(0)
"""


@pytest.fixture
def fresh(durable, tmp_path):
    """Return a function that makes a store with the legacy collection."""
    legacy_orders(durable.open())
    durable.close()
    return lambda: Store(durable.mode, image(durable.path, tmp_path / "copy"))


def recovered(store, types) -> bool:
    """Check a directory, and that it can be migrated. Return whether it had been."""
    with store.open() as db:
        assert list(db) == ["orders"] and not engine_of(db).list_collections(copies=True)
        migrated = is_migrated(db, types)
        db["orders"].migrate_types(types)
        assert is_migrated(db, types)
    store.verify()
    return migrated


def test_a_kill_before_and_after_each_file_operation(fresh, types):
    outcomes = set()
    for step in count():
        store = fresh()
        arguments = json.dumps([store.settings(), types, step])
        status = Program([sys.executable, "-c", KILLED, arguments]).wait(DEADLINE)
        if status != -signal.SIGKILL:
            break
        outcomes.add(recovered(store, types))
    assert status == 0 and recovered(store, types) and outcomes == {False, True}


@pytest.mark.parametrize("once", [True, False], ids=["once", "lasting"])
@pytest.mark.parametrize(
    "point", ["open", "read", "write", "allocate", "sync", "rename", "sync_directory"]
)
def test_an_error_of_each_file_operation(fresh, types, point, once):
    for after in count():
        store, returned = fresh(), False
        with suppress(StorageError), store.open() as db:
            with fault(point, errno.EIO, after, once=once), suppress(StorageError):
                returned = db["orders"].migrate_types(types).native_types
            assert is_migrated(db, types) == returned
        migrated = recovered(store, types)
        assert migrated == returned or (migrated and not once)  # the reversal has failed too
        if returned:
            break


def test_a_power_loss_at_each_file_operation(durable, types, tmp_path):
    images, chance = [], random.Random(51)
    with watched(Disk(durable.path)) as disk:
        db = durable.open()
        orders = legacy_orders(db)
        db.flush()
        disk.on_call = lambda point, *_: point == "read" or images.append(disk.image())
        orders.migrate_types(types)
    outcomes = []
    for number, each in enumerate([*images, disk.image()]):
        write_files(path := tmp_path / f"lost{number}", power_loss(each, chance)[0])
        outcomes.append(recovered(Store(durable.mode, path), types))
    assert not outcomes[0] and outcomes[-1]
