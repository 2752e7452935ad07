"""Recognizes the worker commands of task frameworks.

They import the application before any hook of an integration runs. If it opens a shared directory
then, the worker would get an embedded handle, whose ownership cannot be delegated later.
"""

from collections.abc import Sequence
from pathlib import PurePath


def is_worker_command(argv: Sequence[str]) -> bool:
    script, *arguments = argv or [""]
    path = PurePath(script)
    program = path.parent.name if path.stem == "__main__" else path.stem
    if program == "celery":
        return "worker" in arguments
    return program == "huey_consumer" or arguments[:1] in (["velocity_worker"], ["run_huey"])
