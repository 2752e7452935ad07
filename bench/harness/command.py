"""Options, progress output and temporary directories for benchmarks that run on their own."""

import argparse
import sys
import tempfile
import time
from collections.abc import Callable, Iterator
from contextlib import contextmanager
from importlib.machinery import ModuleSpec
from pathlib import Path

ROOT = Path(__file__).parents[2]  # the repository

Say = Callable[[str], None]


def say(line: str) -> None:
    print(f"{time.strftime('%H:%M:%S')} {line}", file=sys.stderr, flush=True)


def parser_for(
    module: ModuleSpec, doc: str, count: int | None = 1_000_000
) -> argparse.ArgumentParser:
    parser = argparse.ArgumentParser(
        prog=f"python -m {module.name}", description=doc.split("\n")[0]
    )
    if count is not None:
        parser.add_argument("--count", type=int, default=count, help="documents in each store")
    parser.add_argument("--dir", type=Path, help="for the data; default: the temporary directory")
    return parser


@contextmanager
def data_folder(parent: Path | None) -> Iterator[Path]:
    """An empty directory that goes at the end; its name may be handed to other processes."""
    with tempfile.TemporaryDirectory(dir=parent) as folder:
        yield Path(folder).absolute()
