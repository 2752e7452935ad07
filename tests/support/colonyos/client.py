"""A client of a MongoDB database in its own process. Its job starts with a line on stdin."""

import os
import select
import subprocess
import sys
from collections.abc import Iterator
from contextlib import ExitStack, contextmanager, suppress

from pymongo import monitoring

import velocity
from support.colonyos.processes import COLONY, add, claim
from support.mongodb import TIMEOUT
from support.processes.children import TESTS
from support.processes.programs import Program
from velocity.py.colonyos import ColonyOSAdapter

CRASHED = 9  # an exit status


class Commands(monitoring.CommandListener):
    """Passes the commands of clients that connect later to `on_start`, if that is set."""

    on_start = None

    def __init__(self) -> None:
        monitoring.register(self)

    def started(self, event) -> None:
        if self.on_start is not None:
            self.on_start(event.command)

    def succeeded(self, event) -> None:
        pass

    failed = succeeded


@contextmanager
def clients(url: str, *jobs: str) -> Iterator[list[Program]]:
    """Start a client for each job at the same time. A job is its name and its arguments."""
    environment = os.environ | {"PYTHONPATH": os.pathsep.join([str(TESTS), str(TESTS.parent)])}
    pipes = {"stdin": subprocess.PIPE, "stdout": subprocess.PIPE, "text": True, "env": environment}
    with ExitStack() as stack:
        commands = ([sys.executable, "-m", __name__, url, *job.split()] for job in jobs)
        programs = [stack.enter_context(Program(command, **pipes)) for command in commands]
        for program in programs:
            assert program.stdout.readline() == "ready\n"
        for program in programs:
            print(file=program.stdin, flush=True)
        yield programs


def output_of(program: Program, status: int = 0) -> list[str]:
    """Close a client's stdin, wait for it to exit, and return its remaining output."""
    output, _ = program.communicate()
    assert program.returncode == status
    return output.split()


def set_up(db) -> None:
    ColonyOSAdapter(db)


def assign(db, method: str, executor: str) -> None:
    """Print the id of each assigned process, until none is left."""
    adapter = ColonyOSAdapter(db)
    print("opened", flush=True)
    os.read(0, 1)
    while process := (
        claim(adapter, executor) if method == "select" else adapter.assign_process(COLONY, executor)
    ):
        print(process.processid)


def write(db, kind: str) -> None:
    """Keep changing the colony's processes, or adding to the colony, until stdin is closed."""
    adapter, is_first = ColonyOSAdapter(db), True
    while not select.select([0], [], [], 0)[0]:
        if kind == "add":
            adapter.add_log(add(adapter, env={"k": "v"}, label="new").processid, COLONY, "e", 0, "")
        else:
            for process in db["processes"].find({"colonyname": COLONY}, limit=20):
                with suppress(velocity.NotFoundError):
                    db["processes"].update(process.id, {"$inc": {"nodes": 1}})
        if is_first:
            print("busy", flush=True)
        is_first = False


def crash_in_removal(db) -> None:
    """Exit without cleanup when the removal has deleted the first piece of the processes."""
    adapter, deleting = ColonyOSAdapter(db), []

    def on_start(command):
        if "processes" in command.get("delete", ""):
            deleting.append(True)
        elif deleting and "txnNumber" not in command:
            os._exit(CRASHED)

    COMMANDS.on_start = on_start
    adapter.remove_colony_by_name(COLONY)


COMMANDS = Commands()

if __name__ == "__main__":
    url, job, *arguments = sys.argv[1:]
    with velocity.connect(url, timeout=TIMEOUT) as database:
        print("ready", flush=True)
        os.read(0, 1)
        globals()[job](database, *arguments)
