"""A new virtual environment with the wheel and one extra, which runs blocks of the manual."""

import json
import os
import subprocess
import sys
from collections.abc import Iterator
from contextlib import contextmanager
from dataclasses import asdict
from importlib import metadata
from pathlib import Path

from support.manual import ROOT, Block
from support.processes.programs import Program
from support.waiting import DEADLINE

_RUN_BLOCKS = """
import json, sys, velocity
from support.manual import Block, run_blocks
assert velocity.__file__.startswith(sys.prefix), velocity.__file__
run_blocks(sys.argv[1], [Block(**each) for each in json.loads(sys.argv[2])])
"""


class Installation:
    """Runs commands in the current directory. They cannot import the source tree's package."""

    def __init__(self, directory: Path, wheel: str, extra: str) -> None:
        """Packages that the other tests use are installed in the same versions."""
        versions = {each.name: each.version for each in metadata.distributions()}
        versions.pop("velocitydb", None)
        uv = [sys.executable, "-m", "uv", "--quiet"]
        create = [*uv, "venv", "--python", sys.executable, directory]
        subprocess.run(create, check=True, timeout=DEADLINE)
        constraints = directory / "constraints.txt"
        constraints.write_text("\n".join(map("==".join, versions.items())))
        install = [*uv, "pip", "install", "--python", directory, "--constraint", constraints]
        subprocess.run([*install, f"{wheel}[{extra}]"], check=True, timeout=3 * DEADLINE)
        self.programs = directory / "bin"
        self.variables = {
            "HOME": str(directory),
            "PATH": f"{self.programs}{os.pathsep}{os.environ['PATH']}",
            "PYTHONPATH": str(ROOT / "tests"),
        }

    @contextmanager
    def started(self, command: list[str], **variables: str) -> Iterator[Program]:
        """Start a command, and stop it at the end of the block. It must exit with 0."""
        options = {"stdout": subprocess.PIPE, "stderr": subprocess.STDOUT, "text": True}
        with Program(command, env=self.variables | variables, **options) as process:
            yield process
            process.terminate()
            assert process.wait(DEADLINE) == 0, process.stdout.read()

    def run(self, command: list[str], **variables: str) -> str:
        """Return the output of a command, which must succeed."""
        with self.started(command, **variables) as process:
            process.wait(3 * DEADLINE)
        return process.stdout.read()

    def run_blocks(self, page: str, blocks: list[Block]) -> None:
        """Run Python examples, which must print what their page shows."""
        assert "console" not in {each.language for each in blocks}, "these use the source tree"
        self.run(["python", "-c", _RUN_BLOCKS, page, json.dumps([*map(asdict, blocks)])])
