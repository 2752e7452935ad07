"""Runs another client's calls at exact points within a call on MongoDB."""

import contextlib
import itertools
import os

import pytest

import velocity
from support.mongodb import TIMEOUT
from support.processes.children import run_in_fork
from velocity.py.mongodb.client import transactions
from velocity.py.mongodb.client.commands import Commands
from velocity.py.mongodb.definitions.catalog import CATALOG

CHANGING = {
    *("insert", "update", "delete", "findAndModify"),
    *("create", "drop", "collMod", "createIndexes", "dropIndexes", "shardCollection"),
}


@contextlib.contextmanager
def after(owner, name, action):
    """Call `action` once, when a function has returned for the first time."""
    original, actions = getattr(owner, name), [action]

    def wrapped(*args, **kwargs):
        result = original(*args, **kwargs)
        if actions:
            actions.pop()()
        return result

    with pytest.MonkeyPatch.context() as patch:
        patch.setattr(owner, name, wrapped)
        yield
    assert not actions, f"{name} was not called"


@contextlib.contextmanager
def after_snapshot(action):
    """Call `action` once, when a MongoDB transaction has its snapshot but has written nothing."""
    run, actions = transactions.run, [action]

    def interrupted(connection, work, *args, **kwargs):
        def late(session):
            if actions:
                connection.collection(CATALOG).find_one({}, session=session)
                actions.pop()()
            return work(session)

        return run(connection, late, *args, **kwargs)

    with pytest.MonkeyPatch.context() as patch:
        patch.setattr(transactions, "run", interrupted)
        yield
    assert not actions, "no MongoDB transaction began"


class Finished(Exception):
    """The call has ended before the process was due to die."""


def dies_in(url, call, step) -> bool:
    """Run `call(db)` in a process that dies after `step` commands have changed the database.

    Return False if the call has fewer such commands. It never dies with an open transaction.
    """

    def child():
        started, changes = Commands.started, itertools.count()

        def start_or_die(self, event):
            continues = "autocommit" in event.command and "startTransaction" not in event.command
            is_step = event.command_name in CHANGING or "startTransaction" in event.command
            if is_step and not continues and next(changes) == step:
                os._exit(0)
            started(self, event)

        Commands.started = start_or_die
        call(velocity.connect(url, timeout=TIMEOUT))
        raise Finished

    outcome = run_in_fork(child)
    assert outcome in ("", "Finished"), outcome
    return not outcome
