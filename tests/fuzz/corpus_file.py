"""The checked-in corpus of the fuzz targets, one file per target: tests/fuzz/corpus/TARGET.txt.

    python tests/fuzz/corpus_file.py unpack TARGET DIRECTORY   # one file per input, for libFuzzer
    python tests/fuzz/corpus_file.py pack TARGET DIRECTORY     # replace the corpus with these files
    python tests/fuzz/corpus_file.py add TARGET NAME FILE      # add one input

Each line has an input's name and its bytes in base64. Lines are sorted by name.

To keep the inputs of a long run, minimize them into an empty directory with `build/fuzz/TARGET
-merge=1 -use_counters=0 DIRECTORY build/fuzz/kept/TARGET build/fuzz/corpus/TARGET`, and pack that.
"""

import sys
from base64 import b64decode, b64encode
from pathlib import Path

CORPUS = Path(__file__).resolve().parent / "corpus"
NAME_MAX = 12  # characters kept of the names that libFuzzer gives, which are SHA-1 of the input


def targets() -> set[str]:
    return {path.stem for path in CORPUS.iterdir()}


def read(target: str) -> dict[str, bytes]:
    path = CORPUS / f"{target}.txt"
    lines = path.read_text().splitlines() if path.exists() else []
    return {name: b64decode(data) for name, data in (line.split(" ") for line in lines)}


def write(target: str, inputs: dict[str, bytes]) -> None:
    if spaced := [name for name in inputs if len(name.split()) != 1]:
        sys.exit(f"an input name must be one word, got {spaced[0]!r}")
    lines = [f"{name} {b64encode(data).decode()}\n" for name, data in sorted(inputs.items())]
    (CORPUS / f"{target}.txt").write_text("".join(lines))


def add(target: str, name: str, data: bytes) -> None:
    write(target, read(target) | {name: data})


def unpack(target: str, directory: Path) -> None:
    directory.mkdir(parents=True, exist_ok=True)
    for name, data in read(target).items():
        (directory / name).write_bytes(data)


def pack(target: str, directory: Path) -> None:
    """Replace the corpus with these files. Inputs that were already in it keep their names."""
    known = {data: name for name, data in read(target).items()}
    found = {path.name: path.read_bytes() for path in directory.iterdir()}
    named = {known.get(data, name[:NAME_MAX]): data for name, data in found.items()}
    assert len(named) == len(set(found.values())), "two inputs have the same name"
    write(target, named)


def main(arguments: list[str]) -> None:
    match arguments:
        case ["unpack", target, directory]:
            unpack(target, Path(directory))
        case ["pack", target, directory]:
            pack(target, Path(directory))
        case ["add", target, name, file]:
            add(target, name, Path(file).read_bytes())
        case _:
            sys.exit(__doc__)


if __name__ == "__main__":
    main(sys.argv[1:])
