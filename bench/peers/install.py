"""Installs the packages of the `peers` extra one by one, and skips those that have no wheel.

`make bench` runs this module.
"""

import subprocess
import sys
from importlib.metadata import requires

PIP = [sys.executable, "-m", "pip", "--disable-pip-version-check", "install", "-q"]
PURE_PYTHON = "crontab"  # required by django-tasks-rq; it has no wheel, but nothing to compile
EXTRA = 'extra == "peers"'


def requirements() -> list[str]:
    lines = (line.partition(";") for line in requires("velocitydb") or [])
    return [requirement.strip() for requirement, _, marker in lines if EXTRA in marker]


def main() -> None:
    for requirement in requirements():
        # A source build would require the stores' native libraries, or take half an hour.
        command = [*PIP, "--only-binary", ":all:", "--no-binary", PURE_PYTHON, requirement]
        if subprocess.run(command, check=False).returncode:
            print(f"bench: cannot install {requirement}; it will be skipped", file=sys.stderr)


if __name__ == "__main__":
    main()
