"""Runs a parsed command, and converts its errors to exit codes."""

import argparse
import os
import signal
import sys
import threading
from collections.abc import Iterator
from contextlib import contextmanager
from typing import NoReturn

from velocity._core.errors import (
    HANDLES_KEEP_OPEN,
    CorruptionError,
    NotFoundError,
    StorageError,
    VelocityError,
)
from velocity.py.runtime.stop_signals import handler_of, restore_handler, terminate_on_next_request
from velocity.py.tools.cli.common.arguments import EXIT_INPUT
from velocity.py.tools.cli.common.console import print_notice
from velocity.py.tools.console.attachment import MANIFEST
from velocity.py.tools.formats.errors import InputError

EXIT_PROBLEM = 1
_LOCKED = (
    "Stop that process, or have it open the database with share=True. "
    f"If it is `velocity serve`, use --connect. {HANDLES_KEEP_OPEN}"
)
_TLS = "--tls-ca, --tls-cert and --tls-key"
# By error code, the replacements for remedies that name arguments of the Python API.
REMEDIES = {
    "locked": _LOCKED,
    "owner_unreachable": _LOCKED,
    "tls_expected": f"The server may require TLS. If so, pass {_TLS}",
    "tls_required": f"Pass {_TLS}, or --insecure to disable encryption and authentication",
    "credentials_in_url": f"Pass {_TLS} to authenticate, or a token",
    "node_directory": "To change data, connect to the node with --connect",
    "copy_target_differs": "Drop it there, leave it out of the copy, or pass --overwrite",
    "copy_source_differs": "Resume with that source, or pass --overwrite to replace it",
    "copy_target_written": "To discard these writes and resume, pass --overwrite",
    "copy_requires_strong": "Pass --consistency strong, or leave the collection out of the copy",
}


def run_command(options: argparse.Namespace) -> int:
    command = f"velocity {options.command}"
    try:
        if sys.stdout is None:
            raise InputError("standard output is closed")
        with _exit_on_signals():
            code: int = options.run(options)
        sys.stdout.flush()
        return code
    except CorruptionError as error:
        directory = os.path.dirname(error.path or "")
        if not os.path.exists(os.path.join(directory, MANIFEST)):  # a backup file, for example
            return _fail(command, error, EXIT_PROBLEM)
        advice = f"Restore a backup, or recover the readable data: velocity repair {directory} NEW"
        return _fail(command, CorruptionError(f"{error}. {advice}"), EXIT_PROBLEM)
    except (NotFoundError, StorageError) as error:
        return _fail(command, error, EXIT_PROBLEM)
    except (VelocityError, InputError) as error:
        return _fail(command, error, EXIT_INPUT)
    except UnicodeEncodeError as error:
        text = (
            f"cannot encode {error.object[error.start]!a} in the output encoding {error.encoding}"
        )
        return _fail(command, InputError(f"{text}. Set PYTHONIOENCODING=utf-8"), EXIT_INPUT)
    except BrokenPipeError:  # the reader, such as head, has closed the pipe
        _discard_output()
        return 0
    except OSError as error:  # an output error; the database raises StorageError
        _discard_output()
        where = error.filename or "cannot write the output"
        return _fail(command, OSError(f"{where}: {error.strerror}"), EXIT_PROBLEM)
    except MemoryError:
        return _fail(command, MemoryError("out of memory"), EXIT_PROBLEM)
    except KeyboardInterrupt:
        return 130


@contextmanager
def _exit_on_signals() -> Iterator[None]:
    """Raise SystemExit on SIGTERM and SIGHUP, so that the command removes its temporary files."""
    signals = {signal.SIGTERM, signal.SIGHUP}
    # Leave signals alone that are handled or ignored, as under nohup.
    handled = [each for each in signals if handler_of(each) is signal.SIG_DFL]
    if threading.current_thread() is not threading.main_thread():
        handled = []

    def handle(number: int, frame: object) -> NoReturn:
        terminate_on_next_request(number)
        raise SystemExit(128 + number)

    for each in handled:
        signal.signal(each, handle)
    try:
        yield
    finally:
        for each in handled:
            restore_handler(each, signal.SIG_DFL)


def _discard_output() -> None:
    """Discard buffered standard output, so that flushing it at exit does not fail again."""
    os.dup2(os.open(os.devnull, os.O_WRONLY), sys.stdout.fileno())


def _fail(command: str, error: Exception, code: int) -> int:
    if isinstance(error, VelocityError) and error.remedy and error.code in REMEDIES:
        error.amend(remedy=REMEDIES[error.code])
    text = " ".join(str(error).split())
    if isinstance(error, OSError) and error.strerror:
        text = error.strerror
    print_notice(f"{command}: {text}")
    return code
