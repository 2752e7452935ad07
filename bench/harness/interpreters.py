"""Runs the peers that have no build for this interpreter on Python 3.14.

tools/install-peers.sh creates their environment. VelocityDB is not built for it, so the modules
that run there import `velocity` only within functions.
"""

import pickle
import subprocess
import sys
from collections.abc import Callable
from typing import Any

from bench.harness.command import ROOT

ON_314 = ("plyvel", "rocksdict", "theine")
ENVIRONMENT = ROOT / "build" / "peers-3.14"
CALL = """
import pickle, pkgutil, sys
name, arguments = pickle.load(sys.stdin.buffer)
pickle.dump(pkgutil.resolve_name(name)(*arguments), sys.stdout.buffer)
"""


def python_for(package: str | None) -> str:
    """Return the interpreter that can import a package."""
    return str(ENVIRONMENT / "bin/python") if package in ON_314 else sys.executable


def search_path(package: str | None) -> list[str]:
    """Return the directories in which that interpreter finds packages."""
    return [str(ENVIRONMENT / "lib/python3.14/site-packages")] if package in ON_314 else sys.path


def version_of(package: str) -> str | None:
    """Return None if the package is not installed."""
    from importlib.metadata import distributions  # it would add to the memory of each child

    found = distributions(name=package, path=search_path(package))
    return next((each.version for each in found), None)


def call_with[T](package: str | None, function: Callable[..., T], *arguments: Any) -> T:
    """Call a module-level function in a new process that can import the package.

    Its arguments and result must be picklable. Raises CalledProcessError if it fails.
    """
    name = f"{sys.modules[function.__module__].__spec__.name}:{function.__name__}"  # not __main__
    command, request = [python_for(package), "-c", CALL], pickle.dumps((name, arguments))
    return pickle.loads(subprocess.check_output(command, cwd=ROOT, input=request))
