"""Builds the C core. Metadata is in pyproject.toml.

Environment variables:
  VELOCITY_BUILD=release      the build profile (also: development; default: source)
  VELOCITY_DEBUG=1            the profile debug instead, with assertions on every invariant
  VELOCITY_SANITIZE=address   -fsanitize=address,undefined (also: thread)
  VELOCITY_EXTENSIONS=a,b     build only these extensions (empty: none)
  VELOCITY_REPOSITORY=URL     the GitHub repository, for the links in the package metadata
"""

import filecmp
import hashlib
import json
import os
import re
import shutil
import subprocess
import sys
import sysconfig
import time
from collections.abc import Callable
from concurrent.futures import Future, ThreadPoolExecutor, as_completed
from functools import partial
from pathlib import Path
from typing import NamedTuple

if sys.platform in ("win32", "cygwin", "msys"):
    sys.exit(
        "VelocityDB does not support Windows. Install it in WSL 2, which runs Linux on Windows: "
        "https://learn.microsoft.com/windows/wsl/install"
    )

import Cython
from setuptools import Extension, setup
from setuptools.command.bdist_wheel import bdist_wheel
from setuptools.command.build_ext import build_ext

CORE = "velocity/_core"
GENERATED = "build/generated"  # Cython's output
PROGRESS_SECONDS = 5
# Cython spends a quarter of its time on garbage collection. Without it, it needs about 400 MB.
CYTHON = "import gc, runpy; gc.disable(); runpy.run_module('cython', run_name='__main__')"
# Cython's `dict.get` borrows the value. Without the GIL, another thread may free it before it is
# referenced, so the function's body is prefixed with a lookup that returns a strong reference.
DICT_GET = "__Pyx_PyDict_GetItemDefault(PyObject* d, PyObject* key, PyObject* default_value) {"
SAFE_DICT_GET = f"""{DICT_GET}
#ifdef Py_GIL_DISABLED
    PyObject *found;
    return PyDict_GetItemRef(d, key, &found) ? found : Py_NewRef(default_value);
#endif"""

# The layers of the core. Each uses only those before it. An extension is one .pyx file plus the C
# files of some layers. `engine` is the database; the others allow parts to be tested and measured
# in isolation.
LAYERS = (
    "platform",
    "base",
    "heap",
    "value",
    "python",
    "eval",
    "log",
    "runs",
    "db",
    "keydir",
    "snapshot",
    "scan",
    "index",
    "write",
    "query",
    "queue",
    "ddl",
    "backup",
    "replay",
    "checkpoint",
    "compaction",
    "lifecycle",
    "follow",
    "serve",
)
EXTENSIONS = {
    "codec": ("platform", "base", "value", "python"),
    "document": ("platform", "base", "value", "python"),
    "filter": ("platform", "base", "value", "python", "eval"),
    "instances": (),
    "limits": ("platform", "base"),
    "waiting": ("platform", "base"),
    "testing.memory": ("platform", "base", "heap"),
    "testing.storage": ("platform", "base", "value", "python", "log"),
    "engine": LAYERS,
}
TESTING = "velocity._core.testing."  # built in the source tree only, never into a wheel
# Their Cython code runs in every call.
HOT = ("velocity._core.engine", "velocity._core.document", "velocity._core.instances")


class Profile(NamedTuple):
    """The optimization flags of a kind of build."""

    core: list[str]  # for the C files and the link
    hot: list[str]  # added for Cython's output of the HOT extensions
    cold: list[str]  # added for Cython's other output


# The core has many small files. Inlining across them (LTO) makes a put about 20% faster.
LTO = "-flto" if sys.platform == "darwin" else "-flto=auto"  # on all cores
# With -O2, GCC does not vectorize the column scans, which then take three times as long.
# Debug line tables would be half of the wheel. Symbols stay, for perf.
OPTIMIZED = ["-O3", "-g0", LTO, "-fno-plt"]
# Cython's output is most of the code, and gains least from optimization.
BASIC = ["-O1", "-fno-lto", "-w"]  # -O1 reports initialized values as uninitialized
MINIMAL = [*BASIC, "-Og"]
ASSERTIONS = ["-UNDEBUG", "-DVEL_DEBUG", "-Werror=unused-result"]
PROFILES = {
    "release": Profile(OPTIMIZED, hot=[], cold=BASIC),
    "source": Profile(OPTIMIZED, hot=BASIC, cold=MINIMAL),
    "development": Profile(["-O2", "-g0", "-fno-plt"], hot=MINIMAL, cold=["-O0"]),
    "debug": Profile(["-O1", "-g", *ASSERTIONS], hot=["-O0"], cold=["-O0"]),
}
BUILD = "debug" if os.environ.get("VELOCITY_DEBUG") else os.environ.get("VELOCITY_BUILD", "source")
if BUILD not in PROFILES:
    sys.exit(f"VELOCITY_BUILD must be one of {', '.join(PROFILES)}, got {BUILD!r}")
SANITIZER = os.environ.get("VELOCITY_SANITIZE")
BUILD_NAME = f"{BUILD}-{SANITIZER}" if SANITIZER else BUILD
DIRECTIVES = {
    "language_level": "3",
    "binding": False,
    "embedsignature": True,
    "embedsignature.format": "clinic",  # the format that inspect.signature parses
    "freethreading_compatible": True,
    "boundscheck": BUILD == "debug",
    "wraparound": False,
}
C_STANDARD = "-std=gnu23"
C_FLAGS = [
    C_STANDARD,
    "-fvisibility=hidden",
    "-ffp-contract=off",  # fused multiply-add would round differently on Arm than on x86-64
    "-Wall",
    "-Wextra",
    "-Wno-unused-parameter",
    "-Werror=incompatible-pointer-types",
]


def require_python() -> None:
    """Exit on an old interpreter. Installers check this too, but an in-place build does not."""
    required = re.search(r'requires-python = ">=(.*)"', Path("pyproject.toml").read_text())[1]
    if sys.version_info < tuple(map(int, required.split("."))):
        sys.exit(f"VelocityDB requires Python {required} or newer, got {sys.version.split()[0]}")


def require_dict_get() -> None:
    """Exit if Cython's source lacks the function that SAFE_DICT_GET patches."""
    if DICT_GET not in (Path(Cython.__file__).parent / "Utility/Optimize.c").read_text("utf-8"):
        sys.exit(f"Cython {Cython.__version__} has changed dict.get. Update DICT_GET in setup.py")


def build_flags() -> list[str]:
    """Return the flags of the profile and the sanitizer, for both the compiler and the linker."""
    flags = list(PROFILES[BUILD].core)
    if SANITIZER:
        kinds = "address,undefined" if SANITIZER == "address" else SANITIZER
        flags += [f"-fsanitize={kinds}", "-fno-omit-frame-pointer", "-fno-lto", "-g"]
    if SANITIZER == "thread":
        flags += ["-Wno-tsan"]  # gcc warns at each fence that ThreadSanitizer does not model it
    return flags


def generated_flags(extension: Extension) -> list[str]:
    """Return the flags for Cython's output."""
    # GCC needs 15 seconds to check the indentation of the engine's file.
    flags = [*extension.extra_compile_args, "-Wno-misleading-indentation"]
    flags += ["-Wno-missing-field-initializers"]  # Cython omits the private slots of types
    flags += PROFILES[BUILD].hot if extension.name in HOT else PROFILES[BUILD].cold
    if "-g" in flags:
        flags += ["-g1"]  # line tables suffice for stack traces, and tracking variables is slow
    return flags


def extensions():
    named = os.environ.get("VELOCITY_EXTENSIONS", ",".join(EXTENSIONS))
    selected = named.replace(",", " ").split()
    macros = [("CYTHON_USE_TYPE_SPECS", "0"), ("VEL_BUILD", f'"{BUILD_NAME}"')]
    if sysconfig.get_config_var("Py_GIL_DISABLED"):
        macros.append(("VEL_FREE_THREADED", "1"))
    return [
        Extension(
            f"velocity._core.{name}",
            [
                f"{CORE}/{name.replace('.', '/')}.pyx",
                *sorted(
                    str(p) for layer in EXTENSIONS[name] for p in Path(CORE, layer).rglob("*.c")
                ),
            ],
            include_dirs=[CORE],
            define_macros=macros,
            libraries=["m", "dl"] if name == "engine" and sys.platform == "linux" else ["m"],
            extra_compile_args=[*C_FLAGS, *build_flags()],
            extra_link_args=[*build_flags(), "-pthread"],
        )
        for name in selected
    ]


def metadata():
    """Return the long description and URLs. Relative README links point to the repository."""
    readme = Path("README.md").read_text(encoding="utf-8")
    urls = {}
    if repository := os.environ.get("VELOCITY_REPOSITORY"):
        files = f"{repository}/blob/main"
        readme = re.sub(r"\]\((docs/\S+\.png)\)", rf"]({repository}/raw/main/\1)", readme)
        readme = re.sub(r"\]\((?!https?:|#)", f"]({files}/", readme)
        urls = {
            "Repository": repository,
            "Documentation": f"{files}/docs/getting-started/tutorial.md",
            "Changelog": f"{files}/CHANGELOG.md",
            "Issues": f"{repository}/issues",
        }
    return {
        "long_description": readme,
        "long_description_content_type": "text/markdown",
        "project_urls": urls,
    }


def digest(path: str | Path) -> str:
    return hashlib.sha256(Path(path).read_bytes()).hexdigest()


class BuildCache:
    """Skips a build step whose settings, inputs and output are unchanged since it last ran.

    OUTPUT.json records them. Files are compared by content, because copies and checkouts change
    modification times in both directions.
    """

    def __init__(self) -> None:
        # Read before any step, to detect files that are edited during the build.
        sources = [p for p in Path(CORE).rglob("*") if {".so", ".pyc"}.isdisjoint(p.suffixes)]
        self.digests = {str(path): digest(path) for path in sources if path.is_file()}
        self.has_missed = False

    def update(self, output: str, settings: list[str], step: Callable[[], list[str]]) -> None:
        """Call `step` if necessary. It writes `output`, and returns the paths of its inputs."""
        record = Path(f"{output}.json")
        if self.is_current(output, settings, record):
            return
        self.has_missed = True
        record.parent.mkdir(parents=True, exist_ok=True)
        Path(output).unlink(missing_ok=True)  # otherwise setuptools compares modification times
        paths = [*map(os.path.normpath, step()), output]
        self.digests[output] = digest(output)
        # The settings name the versions of Python and Cython, which stand for their own headers.
        files = {path: self.digests[path] for path in paths if path in self.digests}
        if all(digest(path) == before for path, before in files.items()):
            record.write_text(json.dumps({"settings": settings, "files": files}))

    def is_current(self, output: str, settings: list[str], record: Path) -> bool:
        try:
            last = json.loads(record.read_text())
            self.digests[output] = digest(output)
        except (FileNotFoundError, ValueError):  # never built, or interrupted
            return False
        return last["settings"] == settings and last["files"].items() <= self.digests.items()


class BuildExtensions(build_ext):
    """Builds on all CPUs, and compiles each C file once for all extensions that contain it."""

    def finalize_options(self):
        super().finalize_options()
        if self.inplace:
            # Keeps the test-only extensions out of wheels.
            self.build_lib = str(Path("build", "inplace"))
        else:
            self.extensions = [e for e in self.extensions or () if not e.name.startswith(TESTING)]

    def build_extensions(self):
        self.directory = Path(self.build_temp, BUILD_NAME)  # so that profiles can alternate
        if self.force:
            for directory in (self.directory, GENERATED):
                shutil.rmtree(directory, ignore_errors=True)
        self.cache = BuildCache()
        self.versions = [sys.version, compiler_version(self.compiler.compiler_so)]
        objects, links = {}, []
        pool = ThreadPoolExecutor(self.parallel or os.cpu_count())
        try:
            # Jobs start in order, so a link job waits only for jobs that have started. The engine
            # takes longest, so it starts first.
            for extension in sorted(self.extensions, key=lambda e: -len(e.sources)):
                for source in extension.sources:
                    if source not in objects:
                        objects[source] = pool.submit(self.compile, source, extension)
                links.append(pool.submit(self.link, extension, objects))
            self.show_progress([*objects.values(), *links])
        finally:
            pool.shutdown(cancel_futures=True)

    def show_progress(self, jobs: list[Future]) -> None:
        """Wait for the jobs, and raise the first error. An up-to-date build prints nothing."""
        printed = time.monotonic()
        for count, job in enumerate(as_completed(jobs), 1):
            job.result()
            is_due = time.monotonic() - printed >= PROGRESS_SECONDS or count == len(jobs)
            if is_due and self.cache.has_missed:
                print(f"Building the core ({BUILD_NAME}): {count}/{len(jobs)}", file=sys.stderr)
                printed = time.monotonic()

    def cythonize(self, source: str) -> str:
        """Translate a Cython file to C in a new process, since Cython is not thread-safe."""
        output = str(Path(GENERATED, source).with_suffix(".c"))
        directives = ",".join(f"{name}={value}" for name, value in DIRECTIVES.items())
        arguments = ["-I.", "--depfile", "-X", directives, source, "-o", output]

        def step() -> list[str]:
            subprocess.run([sys.executable, "-c", CYTHON, *arguments], check=True)
            code = Path(output).read_text("utf-8")
            Path(output).write_text(code.replace(DICT_GET, SAFE_DICT_GET), "utf-8")
            return Path(f"{output}.dep").read_text().split()

        self.cache.update(output, [Cython.__version__, SAFE_DICT_GET, *arguments], step)
        return output

    def compile(self, source: str, extension: Extension) -> str:
        """Compile a C or Cython file, and return the path of the object file."""
        flags = extension.extra_compile_args
        if source.endswith(".pyx"):
            source, flags = self.cythonize(source), generated_flags(extension)
        output = Path(self.directory, source).with_suffix(".o")

        def step() -> list[str]:
            self.compiler.compile(
                [source],
                output_dir=str(self.directory),
                extra_postargs=[*flags, "-MMD"],
                macros=extension.define_macros,
                include_dirs=extension.include_dirs,
            )
            return output.with_suffix(".d").read_text().split()

        macros = repr([*self.compiler.macros, *extension.define_macros])
        settings = [*self.versions, *self.compiler.compiler_so, *flags, macros]
        self.cache.update(str(output), settings, step)
        return str(output)

    def link(self, extension: Extension, objects: dict[str, Future]) -> None:
        inputs = [objects[source].result() for source in extension.sources]
        output = str(self.directory / self.get_ext_filename(extension.name))
        libraries, flags = self.get_libraries(extension), extension.extra_link_args

        def step() -> list[str]:
            self.compiler.link_shared_object(
                inputs, output, libraries=libraries, extra_postargs=flags
            )
            return inputs

        self.cache.update(output, [*self.compiler.linker_so, *inputs, *libraries, *flags], step)
        self.copy_file(output, self.get_ext_fullpath(extension.name))

    def copy_file(self, source: str, target: str, **_: object) -> None:
        """Replace an extension that differs, atomically, since other processes may import it."""
        if not os.path.exists(target) or not filecmp.cmp(source, target, shallow=False):
            Path(target).parent.mkdir(parents=True, exist_ok=True)
            os.replace(shutil.copy(source, f"{target}.partial"), target)


def compiler_version(command: list[str]) -> str:
    """Return the compiler's version. Exit unless it supports C23."""
    run = partial(subprocess.run, capture_output=True, text=True)
    try:
        version = run([*command, "--version"]).stdout
    except FileNotFoundError:
        sys.exit(f"The C compiler {command[0]} was not found. Install it, or set CC to another")
    probe = run([*command, C_STANDARD, "-E", "-xc", "-"], input="#include <stdckdint.h>\n")
    if probe.returncode:
        sys.exit(
            f"{probe.stderr}The C compiler must support C23, but {command[0]} does not. "
            "Install GCC 14, Clang 18, Xcode 16.3 or a later version, and set CC to it"
        )
    return version


class BuildWheel(bdist_wheel):
    """Keeps the modules of earlier builds that no longer exist out of the wheel."""

    def run(self) -> None:
        if not self.skip_build:
            library = self.get_finalized_command("build").build_lib
            shutil.rmtree(Path(library, "velocity"), ignore_errors=True)
        super().run()


require_python()
require_dict_get()
setup(
    **metadata(),
    cmdclass={"build_ext": BuildExtensions, "bdist_wheel": BuildWheel},
    ext_modules=extensions(),
)
