"""A separate process that owns a directory and executes the code that a test sends it."""

import os
import signal
import subprocess
import sys

import velocity
from support.processes.programs import Program
from support.waiting import waitpid


class Owner:
    """`do` runs Python code in the process, with `db`, `velocity` and earlier definitions."""

    def __init__(self, directory, **settings) -> None:
        self._process = Program(
            [sys.executable, "-c", "from support.processes.owner import serve; serve()"],
            stdin=subprocess.PIPE,
            stdout=subprocess.PIPE,
            text=True,
            env={**os.environ, "PYTHONPATH": os.pathsep.join(sys.path)},
        )
        self.pid = self._process.pid
        self.do(f"db = velocity.open({str(directory)!r}, **{settings!r})")

    def __enter__(self) -> Owner:
        return self

    def __exit__(self, *_) -> None:
        with self._process:  # closes its pipes, even if it has already exited
            self._process.kill()

    def start(self, code: str) -> None:
        """Start running this code, without waiting for it to finish."""
        self._process.stdin.write(f"{code!r}\n")
        self._process.stdin.flush()

    def ended(self) -> None:
        """Wait for the code that was started last to finish."""
        answer = self._process.stdout.readline().strip()
        assert answer == "done", answer

    def do(self, code: str) -> None:
        self.start(code)
        self.ended()

    def stop(self, signal_number: int = signal.SIGSTOP) -> None:
        os.kill(self.pid, signal_number)

    def pause(self) -> None:
        """Return once all its threads have stopped."""
        self.stop()
        waitpid(self.pid, os.WUNTRACED)

    def kill(self) -> None:
        os.kill(self.pid, signal.SIGKILL)
        self._process.communicate()


def serve() -> None:
    """The main loop of the process."""
    known = {"velocity": velocity}
    for line in sys.stdin:
        try:
            exec(eval(line), known)
            answer = "done"
        except Exception as error:
            answer = repr(error)
        print(answer, flush=True)
