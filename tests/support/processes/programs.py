"""Child processes whose output goes to files, and for which every wait has a deadline."""

import os
import subprocess
import tempfile
import weakref

from support.waiting import DEADLINE, eventually


class Output:
    """A child's output stream. It is kept in a file, so the child never blocks on writing to it."""

    def __init__(self, program: Program, text: bool) -> None:
        self._program, self._text = program, text
        self._descriptor, path = tempfile.mkstemp()
        os.unlink(path)
        weakref.finalize(self, os.close, self._descriptor)
        self._position = 0

    def fileno(self) -> int:
        return self._descriptor

    def close(self) -> None:
        """Popen closes its streams. The file stays readable until this object is collected."""

    def readline(self) -> str | bytes:
        """Wait for the next line. Once the child has exited: the rest, which may be empty."""
        eventually(lambda: b"\n" in self._unread() or self._program.poll() is not None, every=0.001)
        line, newline, _ = self._unread().partition(b"\n")
        return self._consume(line + newline)

    def read(self) -> str | bytes:
        """Wait for the child to exit, and return the rest."""
        self._program.wait(DEADLINE)
        return self._consume(self._unread())

    def _unread(self) -> bytes:
        size = os.fstat(self._descriptor).st_size
        return os.pread(self._descriptor, size - self._position, self._position)

    def _consume(self, data: bytes) -> str | bytes:
        self._position += len(data)
        return data.decode() if self._text else data


class Program(subprocess.Popen):
    """Popen in which `PIPE` for stdout or stderr gives an `Output`, and waits have a deadline."""

    def __init__(self, command, **options) -> None:
        outputs = {
            name: Output(self, options.get("text", False))
            for name in ("stdout", "stderr")
            if options.get(name) == subprocess.PIPE
        }
        super().__init__(command, **options | outputs)
        vars(self).update(outputs)

    def wait(self, timeout: float | None = None) -> int:
        """A child that misses the deadline is killed. A shorter timeout leaves it running."""
        timeout = DEADLINE if timeout is None else timeout
        try:
            return super().wait(timeout)
        except subprocess.TimeoutExpired:
            if timeout >= DEADLINE:
                self.kill()
            raise

    def communicate(self, input=None):
        """Send a short input, wait for the exit, and return the rest of stdout and stderr."""
        if self.stdin and not self.stdin.closed:
            self._stdin_write(input)
        self.wait(DEADLINE)
        return tuple(stream and stream.read() for stream in (self.stdout, self.stderr))

    def __exit__(self, error_type, *details) -> None:
        if error_type is not None:
            self.kill()
        super().__exit__(error_type, *details)
