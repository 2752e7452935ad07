"""Runs pytest under an imitation. See docs/internals/testing.md.

python -m support.imitation [--page-size BYTES] [--macos BUILD] [PYTEST ARGUMENT...]
"""

import argparse
import os
import shutil
import subprocess
import sys
import sysconfig
from pathlib import Path

from support.waiting import DEADLINE

HERE = Path(__file__).resolve().parent
ROOT = HERE.parents[2]
OUT = ROOT / "build" / "imitation"
CORE = Path("velocity", "_core")
CC = "cc", "-std=gnu23", "-O1", "-g", "-fPIC", "-pthread", "-Werror=implicit-function-declaration"
# The tests would also pass if the imitation had no effect.
CANARY = """
import mmap, sys
from velocity.py.platform.sockets import PATH_MAX
assert [str(mmap.PAGESIZE), str(PATH_MAX)] == sys.argv[1:], "the imitation has no effect"
"""


def run(*command: str | Path) -> None:
    subprocess.run(command, check=True, timeout=DEADLINE)


def object_for_macos(source: Path) -> Path:
    for header in (OUT / "mach/vm_inherit.h", OUT / "sys/sysctl.h"):  # darwin.h has their contents
        header.parent.mkdir(exist_ok=True)
        header.touch()
    compiled = OUT / f"{source.stem}.o"
    flags = "-fvisibility=hidden", "-I", OUT, "-I", ROOT / CORE, "-include", HERE / "darwin.h"
    run(*CC, *flags, "-c", source, "-o", compiled)
    return compiled


def tree_for_macos(build: Path) -> Path:
    """Copy the tree, and link its extensions with the platform layer of macOS.

    The other object files are those of the tree `build`.
    """
    tree = OUT / "tree"
    ignored = shutil.ignore_patterns(".*", "build", "dist", "*.so", "__pycache__")
    shutil.copytree(ROOT, tree, ignore=ignored)
    shutil.copy(HERE / "darwin_site.py", tree / "sitecustomize.py")
    [objects] = build.glob(f"build/temp.*{sys.implementation.cache_tag}*/debug")
    layers = [
        object_for_macos(source)
        if source.parent.name == "platform"
        else objects / source.relative_to(ROOT).with_suffix(".o")
        for source in (ROOT / CORE).glob("*/**/*.c")
    ]
    run("ar", "qcs", OUT / "core.a", *layers)
    for source in (tree / CORE).rglob("*.pyx"):
        generated = objects / "build" / "generated" / source.relative_to(tree).with_suffix(".o")
        extension = source.with_suffix(sysconfig.get_config_var("EXT_SUFFIX"))
        run(*CC, "-shared", generated, OUT / "core.a", "-ldl", "-o", extension)
    return tree


def main() -> None:
    parser = argparse.ArgumentParser(description=__doc__, allow_abbrev=False)
    parser.add_argument("--page-size", type=int, default=16384, metavar="BYTES")
    parser.add_argument("--macos", type=Path, metavar="BUILD", help="an up-to-date build/debug")
    options, arguments = parser.parse_known_args()
    shutil.rmtree(OUT, ignore_errors=True)
    OUT.mkdir(parents=True)
    tree, sources, library = ROOT, [HERE / "pages.c"], OUT / "imitation.so"
    if options.macos:
        tree = tree_for_macos(options.macos)
        sources.append(HERE / "darwin.c")
    run(*CC, "-shared", f"-DPAGE={options.page_size}", *sources, "-ldl", "-o", library)
    os.chdir(tree)
    os.environ.update(LD_PRELOAD=str(library), PYTHONPATH=str(tree))
    run(sys.executable, "-c", CANARY, str(options.page_size), str(103 if options.macos else 107))
    os.execv(sys.executable, [sys.executable, "-m", "pytest", *arguments])


if __name__ == "__main__":
    main()
