"""Commands that run on a pseudoterminal."""

import fcntl
import os
import pty
import re
import struct
import termios
from contextlib import contextmanager

from support.processes.programs import Program
from support.waiting import DEADLINE, read_some

_ESCAPE = re.compile(rb"\x1b(?:\[[0-?]*[ -/]*[@-~]|[=>])")


def _open(columns):
    ours, theirs = pty.openpty()
    fcntl.ioctl(theirs, termios.TIOCSWINSZ, struct.pack("HHHH", 24, columns, 0, 0))
    return ours, theirs


def _environment(env, colour):
    terminal = {"TERM": "xterm", "NO_COLOR": "" if colour else "1", "PROMPT_TOOLKIT_NO_CPR": "1"}
    return {**(os.environ if env is None else env), **terminal}


def run_on_terminal(command, columns=80, answer=b"", colour=False, env=None, **options):
    """Return the exit code and the output. `options` go to Popen and may redirect a stream."""
    ours, theirs = _open(columns)
    os.write(ours, answer)
    streams = {"stdin": theirs, "stdout": theirs, "stderr": theirs}
    process = Program(command, env=_environment(env, colour), **streams | options)
    os.close(theirs)
    text = b""
    try:
        while piece := read_some(ours):
            text += piece
    except OSError:  # end of file, on Linux
        pass
    os.close(ours)
    return process.wait(DEADLINE), text.decode().replace("\r\n", "\n")


class Dialogue:
    """The user's side of a terminal."""

    def __init__(self, process, descriptor):
        self.process, self._descriptor, self._unread = process, descriptor, b""

    def type(self, keys):
        os.write(self._descriptor, keys.encode())

    def until(self, pattern):
        """Read up to a match in the output without its escape sequences, and return that text."""
        while not (found := re.search(pattern.encode(), text := _ESCAPE.sub(b"", self._unread))):
            try:
                piece = read_some(self._descriptor)
            except OSError:
                piece = b""
            assert piece, f"the output ends without {pattern!r}: {text!r}"
            self._unread += piece
        self._unread = text[found.end() :]
        return text[: found.end()].decode(errors="replace").replace("\r", "")


@contextmanager
def dialogue(command, env=None, **options):
    """Run an interactive program, and kill it at the end of the block."""
    ours, theirs = _open(200)
    streams = {"stdin": theirs, "stdout": theirs, "stderr": theirs}
    environment = _environment(env, colour=False)
    with Program(command, env=environment, start_new_session=True, **streams | options) as process:
        os.close(theirs)
        try:
            yield Dialogue(process, ours)
        finally:
            process.kill()
            os.close(ours)
