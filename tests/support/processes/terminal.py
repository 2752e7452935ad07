"""Commands that run on a pseudoterminal."""

from __future__ import annotations

import fcntl
import os
import pty
import struct
import termios

from support.processes.programs import Program
from support.waiting import DEADLINE, read_some


def run_on_terminal(command, columns=80, answer=b"", **options):
    """Return the exit code and the output. `options` go to Popen and may redirect a stream."""
    ours, theirs = pty.openpty()
    fcntl.ioctl(theirs, termios.TIOCSWINSZ, struct.pack("HHHH", 24, columns, 0, 0))
    os.write(ours, answer)
    process = Program(command, **{"stdin": theirs, "stdout": theirs, "stderr": theirs, **options})
    os.close(theirs)
    text = b""
    try:
        while piece := read_some(ours):
            text += piece
    except OSError:  # end of file, on Linux
        pass
    os.close(ours)
    return process.wait(DEADLINE), text.decode().replace("\r\n", "\n")
