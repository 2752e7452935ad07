"""A process that evaluates expressions, so that a test controls when it opens and writes."""

import ast
import os
import signal
import subprocess
import sys
from contextlib import suppress
from pathlib import Path

import velocity
from support.processes.programs import Program
from support.waiting import DEADLINE, eventually, read_some, waitpid

PROGRAM = """
import ctypes, logging, os, sys, velocity
logging.disable()

def imitate(**variables):
    for name, value in variables.items():
        ctypes.c_int.in_dll(ctypes.CDLL(None), name).value = value

def own(path, **settings):
    global db, orders
    db = velocity.open(path, storage_mode="persistent", **settings)
    orders = db.create_collection("orders", if_not_exists=True)

def put(id):
    orders.put(id, {})

def close():
    if "db" in globals():
        db.close()

for line in sys.stdin:
    try:
        reply = None, eval(line)
    except velocity.VelocityError as error:
        reply = type(error).__name__, str(error)
    os.write(1, f"{reply!r}\\n".encode())
"""

REPLACED = "no longer owns the data directory"


class Refused(Exception):
    """The process has raised a VelocityError. The message starts with its class."""


class Contender:
    def __init__(self, prefix=(), **environment) -> None:
        self._output, output = os.pipe()
        self.process = Program(
            [*prefix, sys.executable, "-c", PROGRAM],
            stdin=subprocess.PIPE,
            stdout=output,
            bufsize=0,
            env=os.environ | {"PYTHONPATH": os.pathsep.join(sys.path)} | environment,
        )
        os.close(output)
        os.set_blocking(self._output, False)
        self._reply = b""

    def send(self, expression: str) -> None:
        self.process.stdin.write(f"{expression}\n".encode())

    def has_replied(self) -> bool:
        with suppress(BlockingIOError):
            self._reply += os.read(self._output, 65536)
        return self._reply.endswith(b"\n")

    def reply(self):
        while not self.has_replied():
            self._reply += (more := read_some(self._output))
            assert more, "the process has exited"
        (error, value), self._reply = ast.literal_eval(self._reply.decode()), b""
        if error:
            raise Refused(f"{error}: {value}")
        return value

    def succeeds(self) -> bool:
        try:
            self.reply()
        except Refused:
            return False
        return True

    def __call__(self, expression: str):
        self.send(expression)
        return self.reply()

    def own(self, path, **settings) -> Contender:
        self(f"own({str(path)!r}, **{settings})")
        return self

    def pause(self) -> None:
        self.process.send_signal(signal.SIGSTOP)
        waitpid(self.process.pid, os.WUNTRACED)

    def stops_before_replying(self) -> bool:
        def is_stopped():
            return ") T " in Path(f"/proc/{self.process.pid}/stat").read_text()

        eventually(lambda: is_stopped() or self.has_replied(), every=0.001)
        return is_stopped() and bool(waitpid(self.process.pid, os.WUNTRACED))  # all threads

    def resume(self) -> None:
        self.process.send_signal(signal.SIGCONT)

    def kill(self) -> None:
        self.process.kill()
        self.finish()

    def finish(self) -> None:
        if not self.process.stdin.closed:
            self.process.stdin.close()
            self.process.wait(DEADLINE)
            os.close(self._output)


def stored_ids(path) -> set[str]:
    """Verify a closed database, and return the ids of its orders."""
    assert (report := velocity.verify(path)).ok, report
    with velocity.open(path) as db:
        return set(db["orders"])


def contents(path) -> dict[str, bytes]:
    return {file.name: file.read_bytes() for file in path.iterdir() if file.is_file()}
