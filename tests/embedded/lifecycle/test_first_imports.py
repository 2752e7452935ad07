"""Handlers and forked children can use the database, whichever modules are imported so far."""

import subprocess
import sys

import pytest

import velocity
from support.waiting import DEADLINE

AT_EXIT = """
import atexit, sys, velocity
atexit.register(lambda: users.put("last", {"n": 42}))
users = velocity.open(sys.argv[1]).create_collection("users")
"""
# `during` is called when the module that the call needs first begins to run.
FIRST_CALL = """
import os, signal, sys, threading, warnings, velocity

db = velocity.open()
users = db.create_collection("users")
users.put("a", {"n": 0})
CALLS = {
    "writes/filtered_writes.py": lambda: users.update_where({}, {"$inc": {"n": 1}}),
    "transactions/batch.py": lambda: db.batch(
        [velocity.BatchOperation("update", "users", id="a", fields={"$inc": {"n": 1}})]
    ),
}
file, runs = sys.argv[1], []
call = CALLS[file]

def audit(event, arguments):
    if event == "exec" and arguments[0].co_filename.endswith(file):
        runs.append(os.getpid())
        if len(runs) == 1:
            during()

sys.addaudithook(audit)
"""
IN_A_SIGNAL_HANDLER = """
handling = threading.Event()

def handle(*_):
    handling.set()
    call()

def during():
    signal.pthread_kill(threading.main_thread().ident, signal.SIGUSR1)
    handling.wait()

signal.signal(signal.SIGUSR1, handle)
call()
print(users["a"]["n"], len(runs))
"""
IN_A_FORKED_CHILD = """
importing, forked = threading.Event(), threading.Event()

def during():
    importing.set()
    forked.wait()

(thread := threading.Thread(target=call)).start()
importing.wait()
warnings.simplefilter("ignore", DeprecationWarning)
if (child := os.fork()) == 0:
    signal.alarm(int(sys.argv[2]))
    users = (db := velocity.open()).create_collection("users")
    users.put("a", {"n": 10})
    call()
    print(users["a"]["n"], flush=True)
    os._exit(0)
forked.set()
thread.join()
os.waitpid(child, 0)
print(users["a"]["n"])
"""
each_call = pytest.mark.parametrize("file", ["writes/filtered_writes.py", "transactions/batch.py"])


def output_of(program, *arguments):
    command = [sys.executable, "-c", program, *arguments]
    return subprocess.check_output(command, text=True, timeout=2 * DEADLINE).split()


def test_an_exit_handler_that_precedes_the_first_open_can_write(tmp_path):
    output_of(AT_EXIT, tmp_path)
    with velocity.open(tmp_path) as db:
        assert db.get("users", "last") == {"n": 42}


@each_call
def test_a_signal_handler_can_make_the_call_that_it_interrupts(file):
    assert output_of(FIRST_CALL + IN_A_SIGNAL_HANDLER, file) == ["2", "1"]


@each_call
def test_a_child_can_make_the_call_that_its_parent_has_begun(file):
    assert output_of(FIRST_CALL + IN_A_FORKED_CHILD, file, str(int(DEADLINE))) == ["11", "1"]
