"""Check that the C sources compile for macOS and for Linux with musl.

    python tools/check_portability.py [FILE.c ...]

The `ziglang` package has clang and the system headers of these platforms. Python's headers are
those of the running interpreter. The C code that Cython generates is not checked.
"""

from __future__ import annotations

import os
import subprocess
import sys
import sysconfig
import tempfile
from concurrent.futures import ThreadPoolExecutor
from itertools import product
from pathlib import Path

import ziglang

ZIG = Path(ziglang.__file__).with_name("zig")
CORE = Path(__file__).parents[1] / "velocity" / "_core"
TARGETS = ("x86_64-macos.11.0", "aarch64-macos.11.0", "x86_64-linux-musl", "aarch64-linux-musl")
FLAGS = (
    "-std=gnu11",
    "-g0",
    "-fno-sanitize=undefined",
    "-I",
    CORE,
    "-isystem",
    sysconfig.get_path("include"),
    "-Werror=format",
    "-Werror=incompatible-pointer-types",
    "-Werror=unguarded-availability-new",
)
# Only glibc declares this function. A check that accepts it would accept anything.
CANARY = "#include <stdlib.h>\nint canary(void) { return on_exit(0, 0); }\n"


def errors(source: Path, target: str) -> str:
    """Return the compiler's messages if it rejects the file, otherwise an empty string."""
    with tempfile.TemporaryDirectory() as directory:  # `zig cc -fsyntax-only` always fails
        command = [ZIG, "cc", "-target", target, *FLAGS, "-c", source, "-o", f"{directory}/out.o"]
        done = subprocess.run(command, capture_output=True, text=True)
    return f"{target}: {done.stderr}" if done.returncode else ""


def main() -> None:
    with tempfile.TemporaryDirectory() as directory:
        canary = Path(directory, "canary.c")
        canary.write_text(CANARY)
        for target in TARGETS:
            if "undeclared function 'on_exit'" not in (found := errors(canary, target)):
                sys.exit(f"{target}: the canary's error was not reported\n{found}")
    sources = [Path(name) for name in sys.argv[1:]] or sorted(CORE.glob("*/*.c"))
    with ThreadPoolExecutor(os.cpu_count()) as pool:
        found = "".join(pool.map(lambda job: errors(*job), product(sources, TARGETS)))
    if found:
        sys.exit(found)
    print(f"{len(sources)} C files compile for {', '.join(TARGETS)}")


if __name__ == "__main__":
    main()
