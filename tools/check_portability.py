"""Check that the core compiles for macOS and for Linux with musl.

    python tools/check_portability.py [FILE.c ...]

The `ziglang` package has clang and the system headers of these platforms. Python's headers are
those of the running interpreter. Cython's output is taken from the last build.
"""

import os
import subprocess
import sys
import sysconfig
import tempfile
from concurrent.futures import ThreadPoolExecutor
from pathlib import Path

import ziglang

ZIG = Path(ziglang.__file__).with_name("zig")
ROOT = Path(__file__).resolve().parents[1]
CORE = ROOT / "velocity" / "_core"
GENERATED = ROOT / "build" / "generated"
TARGETS = ("x86_64-macos.11.0", "aarch64-macos.11.0", "x86_64-linux-musl", "aarch64-linux-musl")
FLAGS = (
    "-std=gnu23",
    "-g0",
    "-O0",
    "-DCYTHON_USE_TYPE_SPECS=0",
    '-DVEL_BUILD="release"',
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


def errors(target: str, *arguments: str | Path) -> str:
    """Return the messages of the compiler or linker if it fails, otherwise an empty string."""
    command = [ZIG, "cc", "-target", target, *arguments]
    done = subprocess.run(command, capture_output=True, text=True)
    return f"{target}: {done.stderr}" if done.returncode else ""


def check(target: str, sources: list[Path], directory: Path) -> str:
    """Compile the sources, and link those of the platform layer with the system's libraries."""

    def compile(source: Path) -> str:
        name = f"{source.parent.name}-{source.stem}.o"
        return errors(target, *FLAGS, "-c", source, "-o", directory / name)

    (canary := directory / "canary.c").write_text(CANARY)
    if "undeclared identifier 'on_exit'" not in (found := compile(canary)):
        return f"{target}: the canary's error was not reported\n{found}"
    with ThreadPoolExecutor(os.cpu_count()) as pool:
        found = "".join(pool.map(compile, sources))
    layer = sorted(CORE.glob("platform/*.c"))
    return found or errors(target, *FLAGS, "-shared", "-Wl,-z,defs", *layer, "-o", directory / "so")


def all_sources() -> list[Path]:
    generated = [
        GENERATED / each.relative_to(ROOT).with_suffix(".c") for each in CORE.glob("*.pyx")
    ]
    return [*generated, *sorted(CORE.glob("*/**/*.c"))]


def main() -> None:
    sources = [Path(name) for name in sys.argv[1:]] or all_sources()
    for target in TARGETS:
        with tempfile.TemporaryDirectory() as directory:
            if found := check(target, sources, Path(directory)):
                sys.exit(found)
    print(f"{len(sources)} C files compile for {', '.join(TARGETS)}")


if __name__ == "__main__":
    main()
