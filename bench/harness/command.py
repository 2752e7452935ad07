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

Progress = Callable[[str], None]


def progress(line: str) -> None:
    print(f"{time.strftime('%H:%M:%S')} {line}", file=sys.stderr, flush=True)


def require_release_build() -> None:
    """Exit unless the core has the flags of the published wheels."""
    from velocity._core import engine

    if engine.BUILD != "release":
        sys.exit(
            f"benchmarks require a release build, got a {engine.BUILD} build. "
            "Run `make build VELOCITY_BUILD=release`"
        )


def parser_for(
    module: ModuleSpec, doc: str, count: int | None = 1_000_000
) -> argparse.ArgumentParser:
    require_release_build()
    parser = argparse.ArgumentParser(
        prog=f"python -m {module.name}", description=doc.split("\n")[0]
    )
    if count is not None:
        parser.add_argument(
            "--count", type=int, default=count, help="number of documents (default: %(default)s)"
        )
    add_directory(parser)
    return parser


def add_directory(parser: argparse.ArgumentParser) -> None:
    parser.add_argument(
        "--dir", type=Path, help="directory for the data (default: the temporary directory)"
    )


def add_rounds(parser: argparse.ArgumentParser, default: int) -> None:
    parser.add_argument(
        "--rounds", type=int, default=default, help="number of rounds (default: %(default)s)"
    )


def add_seconds(parser: argparse.ArgumentParser, default: float, subject: str) -> None:
    parser.add_argument(
        "--seconds",
        type=float,
        default=default,
        help=f"duration of {subject} (default: %(default)s)",
    )


@contextmanager
def temporary_directory(parent: Path | None) -> Iterator[Path]:
    """Yield a temporary directory as an absolute path, which other processes can use."""
    with tempfile.TemporaryDirectory(dir=parent) as folder:
        yield Path(folder).absolute()
