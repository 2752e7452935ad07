"""The pages of the manual, and a runner for their examples. CONTRIBUTING.md has the conventions."""

import contextlib
import doctest
import io
import os
import re
import shlex
import sys
import tempfile
from dataclasses import dataclass
from pathlib import Path
from types import ModuleType

from support.processes.terminal import run_on_terminal

ROOT = Path(__file__).parents[2]
PAGES = ["README.md", *sorted(str(path.relative_to(ROOT)) for path in ROOT.glob("docs/**/*.md"))]

_BLOCK = re.compile(
    r"""^```(?P<language>\w*)\n(?P<source>.*?)^```\n(?:\n```text\n(?P<output>(?:[^\n]*\n)*?)```\n)?
      | ^<!--\ check\n(?P<check>.*?)^-->""",
    re.MULTILINE | re.DOTALL | re.VERBOSE,
)
_COMMAND = re.compile(r"^\$ ((?:.*\\\n)*.*)\n((?:(?!\$ ).*\n)*)", re.MULTILINE)
_VELOCITY = f'velocity() {{ {shlex.quote(sys.executable)} -m velocity "$@"; }}'


@dataclass(frozen=True)
class Block:
    line: int
    language: str
    source: str
    output: str = ""


def read_page(page: str) -> str:
    return (ROOT / page).read_text(encoding="utf-8")


def blocks_of(text: str) -> list[Block]:
    """Return the fenced blocks, and the hidden assertions as blocks of language "check"."""
    return [
        Block(
            text.count("\n", 0, match.start()) + 2,
            "check" if match["check"] else match["language"],
            match["check"] or match["source"],
            match["output"] or "",
        )
        for match in _BLOCK.finditer(text)
    ]


def run_examples(name: str, text: str) -> None:
    """Run a page's examples in order, in the current directory, and compare their output."""
    run_blocks(name, blocks_of(text))


def run_blocks(name: str, blocks: list[Block]) -> None:
    """Like `run_examples`, for some blocks of a page."""
    module = sys.modules["example"] = ModuleType("example")  # dataclasses look their module up
    try:
        for block in blocks:
            where = f"{name}:{block.line}"
            if block.language in ("python", "check"):
                source = "\n" * (block.line - 1) + block.source
                with contextlib.redirect_stdout(io.StringIO()) as printed:
                    exec(compile(source, name, "exec", dont_inherit=True), vars(module))
                _compare(where, block.output, printed.getvalue())
            elif block.language == "console":
                run_console(name, block)
    finally:
        del sys.modules["example"]


def run_console(name: str, block: Block) -> None:
    """Run the commands of a `console` block, and compare their output."""
    assert block.source.startswith("$ "), f"{name}:{block.line}: expected a command"
    for command, output in _COMMAND.findall(block.source):
        _compare(f"{name}:{block.line}: {command}", output, _run_command(command))


def _run_command(command: str) -> str:
    """Return what the command shows on a terminal, without progress bars. It must succeed."""
    environment = os.environ | {"PYTHONPATH": str(ROOT), "COLUMNS": "100"}
    with tempfile.TemporaryFile("w+") as errors:
        code, output = run_on_terminal(
            ["bash", "-c", f"{_VELOCITY}\n{command}"], env=environment, stderr=errors
        )
        errors.seek(0)
        output += errors.read()
    assert code == 0, f"{command} exited with {code}: {output}"
    return output


def _compare(where: str, shown: str, printed: str) -> None:
    flags = doctest.ELLIPSIS | doctest.NORMALIZE_WHITESPACE | doctest.DONT_ACCEPT_TRUE_FOR_1
    matches = doctest.OutputChecker().check_output(shown, printed, flags)
    assert matches, f"{where}: the page shows\n{shown}but the example prints\n{printed}"
