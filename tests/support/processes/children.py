"""Child processes: workers that write, acknowledge over a pipe and are killed; and plain forks."""

import contextlib
import json
import os
import re
import signal
import struct
import subprocess
import sys
import traceback
import warnings
from collections.abc import Callable
from importlib.util import find_spec
from pathlib import Path

from support.processes.programs import Program
from support.waiting import DEADLINE, read_some, waitpid

TESTS = Path(__file__).resolve().parents[2]
PACKAGE_ROOT = Path(find_spec("velocity").origin).parents[1]  # the source tree or site-packages
ACK = struct.Struct("<I")


class Child:
    """A process of support/processes/worker.py. It acknowledges with 4-byte numbers on its stdout."""

    def __init__(self, arguments: list[str]) -> None:
        path = os.pathsep.join([str(TESTS), str(TESTS.parent), os.environ.get("PYTHONPATH", "")])
        self._acks, write_end = os.pipe()  # the pipe limits how far the worker runs ahead
        self._process = Program(
            [sys.executable, "-m", "support.processes.worker", *arguments],
            stdin=subprocess.DEVNULL,
            stdout=write_end,
            stderr=subprocess.PIPE,
            env={**os.environ, "PYTHONPATH": path},
        )
        os.close(write_end)
        self.pid = self._process.pid
        self._rest = b""

    def read_ack(self) -> int:
        """Wait for the next acknowledgement and return it."""
        while len(self._rest) < ACK.size:
            more = read_some(self._acks)
            assert more, f"the worker exited: {self._process.stderr.read().decode()}"
            self._rest += more
        (number,) = ACK.unpack_from(self._rest)
        self._rest = self._rest[ACK.size :]
        return number

    def read_until(self, count: int) -> list[int]:
        """Read `count` acknowledgements."""
        return [self.read_ack() for _ in range(count)]

    def kill(self) -> list[int]:
        """Send SIGKILL, and return the acknowledgements that were not read yet."""
        with contextlib.suppress(ProcessLookupError):
            os.kill(self.pid, signal.SIGKILL)
        return self._finish(0, -signal.SIGKILL)

    def wait(self) -> list[int]:
        """Wait for the process to exit, and return the remaining acknowledgements."""
        return self._finish(0)

    def _finish(self, *expected_codes: int) -> list[int]:
        with self._process:
            rest = self._rest + read_to_end(self._acks)
        assert self._process.returncode in expected_codes, self._process.stderr.read().decode()
        return [number for (number,) in ACK.iter_unpack(rest[: len(rest) // ACK.size * ACK.size])]


def read_to_end(descriptor: int) -> bytes:
    """Read a pipe until its writers have closed it, and close it."""
    with open(descriptor, "rb"):
        return b"".join(iter(lambda: read_some(descriptor), b""))


def spawn(job: str, *arguments: object) -> Child:
    """Start job `job` of support/processes/worker.py."""
    return Child([job, *(a if isinstance(a, str) else json.dumps(a) for a in arguments)])


def worker_in(command: str) -> int | None:
    """Return the pid of the worker, if this is the command line of its delegate."""
    match = re.search(r"delegate_main import main; \S+ (\d+) ", command)
    return int(match[1]) if match else None


def worker_of(pid: int) -> int | None:
    """Return the pid of the worker, if this process is its running delegate."""
    if sys.platform != "linux":
        command = ["ps", "-ww", "-o", "args=", "-p", str(pid)]
        listed = subprocess.run(command, capture_output=True, text=True, timeout=DEADLINE)
        return worker_in(listed.stdout)
    try:
        return worker_in(Path(f"/proc/{pid}/cmdline").read_text().replace("\0", " "))
    except FileNotFoundError, ProcessLookupError:
        return None


def run_in_fork(call: Callable[[], object], fork: Callable[[], int] = os.fork) -> str:
    """Run `call` in a fork. Return the name of the exception that it raised, or ''."""
    reader, writer = os.pipe()
    with warnings.catch_warnings():
        warnings.simplefilter("ignore", DeprecationWarning)  # fork with threads
        pid = fork()
    if pid == 0:
        try:
            os.close(reader)
            try:
                call()
                text = ""
            except AssertionError:
                text = traceback.format_exc()
            except BaseException as error:
                text = type(error).__name__
            os.write(writer, text.encode()[-4096:])
        finally:
            os._exit(0)
    os.close(writer)
    _, status = waitpid(pid)
    text = read_to_end(reader).decode()
    assert status == 0, f"the fork ended with status {status}"
    return text
