"""A backup whose reader does not keep up."""

import os
import shutil
from contextlib import contextmanager

from support.threads import running
from velocity._core.engine import write_backup
from velocity.py.embedded.backend import engine_of


@contextmanager
def stalled_backup(db, file):
    """Run the block while a backup waits for its reader, as for a slow client."""
    source, sink = os.pipe()

    def back_up():
        with open(sink, "wb"):
            assert write_backup(engine_of(db), sink, "pipe", None, None)

    with running(back_up), open(source, "rb") as pipe, file.open("wb") as out:
        out.write(pipe.read(1000))
        yield
        shutil.copyfileobj(pipe, out)
