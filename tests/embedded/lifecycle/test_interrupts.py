"""Signal handlers that raise, close the database or start another change during a call."""

import gc
import signal
import threading

import pytest

import velocity
from support.processes.children import run_in_fork
from support.waiting import eventually
from velocity import DatabaseClosedError, FieldType, Schema, UniqueError
from velocity._core import engine

NAMED = Schema("c").add_field("email", FieldType.STRING, required=True, unique=True)


@pytest.fixture
def users(persistent):
    users = persistent.open().create_collection("users")
    users.put_many((f"u{n}", {"email": f"e{n}"}) for n in range(10))
    return users


@pytest.fixture
def handle():
    """Set a handler of SIGUSR1 for a test."""
    before = signal.getsignal(signal.SIGUSR1)
    yield lambda handler: signal.signal(signal.SIGUSR1, handler)
    signal.setitimer(signal.ITIMER_REAL, 0)
    signal.signal(signal.SIGUSR1, before)


def is_stored(point, path, to):
    """Return whether a file system call rewrites the manifest or appends to it."""
    return point in ("rename", "sync") and (to or path).endswith("/MANIFEST")


@pytest.fixture
def interrupted(handle):
    """Return a function that runs a call and interrupts it while it stores the manifest."""

    def interrupt(signum, frame):
        raise KeyboardInterrupt

    sent = []

    def watch(point, path, to, done, error):
        if is_stored(point, path, to) and done and not sent:
            sent.append(point)
            signal.pthread_kill(threading.main_thread().ident, signal.SIGUSR1)

    def call(function, *args, **kwargs):
        handle(interrupt)
        sent.clear()
        engine.file_watch(watch)
        try:
            with pytest.raises(KeyboardInterrupt):
                function(*args, **kwargs)
        finally:
            engine.file_watch(None)

    return call


def rejects_duplicates(users):
    try:
        users.put("new", {"email": "e5"})
    except UniqueError:
        return True
    users.delete("new")
    return False


@pytest.mark.needs("single_node", "unique_indexes")
def test_interrupted_create_index_completes(persistent, users, interrupted):
    interrupted(users.create_index, "email", unique=True)
    assert [index.name for index in users.indexes] == ["email_1"] and rejects_duplicates(users)
    users = persistent.reopen()["users"]
    assert [index.name for index in users.indexes] == ["email_1"] and rejects_duplicates(users)


@pytest.mark.needs("single_node", "unique_indexes")
def test_interrupted_drop_index_completes(persistent, users, interrupted):
    users.create_index("email", unique=True)
    interrupted(users.drop_index, "email_1")
    assert not users.indexes and not rejects_duplicates(users)
    assert users.create_index("email", unique=True) == "email_1"


@pytest.mark.needs("single_node", "unique_indexes")
def test_interrupted_evolve_completes(persistent, users, interrupted):
    interrupted(users.evolve, NAMED)
    for _ in range(2):
        assert users.schema == NAMED and rejects_duplicates(users)
        with pytest.raises(velocity.SchemaError):
            users.put("new", {})
        users = persistent.reopen()["users"]


def test_a_handler_may_close_the_database(db, handle):
    """The signal usually arrives during a regex match, where a query runs Python code."""
    users = db.create_collection("users")
    users.put_many((f"u{n}", {"n": n % 3, "text": "a" * 50}) for n in range(3000))
    users.create_index("n")
    handle(lambda signum, frame: db.close())
    signal.signal(signal.SIGALRM, lambda signum, frame: signal.raise_signal(signal.SIGUSR1))
    signal.setitimer(signal.ITIMER_REAL, 0.02)
    with pytest.raises(DatabaseClosedError):
        while True:
            users.find({"n": 1, "text": {"$regex": "(a|b)+c"}})


@pytest.mark.needs("unique_indexes")
def test_a_handler_may_change_another_database(users, handle):
    other = velocity.open()
    once, made = threading.Lock(), []  # cluster nodes store manifests concurrently
    handle(lambda signum, frame: made.append(other.create_collection("more", NAMED)))

    def watch(point, path, to, done, error):
        if is_stored(point, path, to) and done and once.acquire(blocking=False):
            signal.pthread_kill(threading.main_thread().ident, signal.SIGUSR1)

    engine.file_watch(watch)
    try:
        users.evolve(NAMED)
    finally:
        engine.file_watch(None)
    assert made[0].schema == NAMED and users.schema == NAMED
    other.close()


@pytest.mark.needs("unique_indexes")
def test_child_forked_during_evolve_can_use_its_own_database(users):
    def work():
        with velocity.open() as own:
            own.create_collection("mine", NAMED).evolve(None)

    once, outcomes = threading.Lock(), []

    def watch(point, path, to, done, error):
        if is_stored(point, path, to) and done and once.acquire(blocking=False):
            outcomes.append(run_in_fork(work))

    engine.file_watch(watch)
    try:
        users.evolve(NAMED)
        eventually(lambda: outcomes)  # another node may be the one that forks
    finally:
        engine.file_watch(None)
    assert outcomes == [""]


@pytest.mark.needs("same_process", "single_node")
def test_evolve_completes_despite_repeated_interrupts(persistent, users, handle):
    sent = []

    def interrupt(signum, frame):
        raise KeyboardInterrupt

    def watch(point, path, to, done, error):
        if is_stored(point, path, to):
            sent.append(point)
            signal.pthread_kill(threading.main_thread().ident, signal.SIGUSR1)

    handle(interrupt)
    engine.file_watch(watch)
    try:
        with pytest.raises(KeyboardInterrupt):
            users.evolve(NAMED)
    finally:
        engine.file_watch(None)
    assert len(sent) > 2
    assert users.schema == NAMED and rejects_duplicates(users)
    assert persistent.reopen()["users"].schema == NAMED


def test_rejected_index_does_not_keep_the_database_open(tmp_path):
    db = velocity.open(tmp_path / "d")
    users = db.create_collection("users")
    users.put_many([("a", {"n": 1}), ("b", {"n": 1})])
    gc.disable()
    try:
        with pytest.raises(UniqueError):
            users.create_index("n", unique=True)
        del db, users
        velocity.open(tmp_path / "d").close()
    finally:
        gc.enable()
