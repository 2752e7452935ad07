"""Builds the C core. Metadata is in pyproject.toml.

Environment variables:
  VELOCITY_DEBUG=1            assertions on every invariant, -O1 at most, debug symbols
  VELOCITY_SANITIZE=address   -fsanitize=address,undefined (also: thread)
  VELOCITY_EXTENSIONS=a,b     build only these extensions (empty: none)
  VELOCITY_REPOSITORY=URL     the GitHub repository, for the links in the package metadata
"""

import os
import re
import subprocess
import sys
import sysconfig
import time
from concurrent.futures import ThreadPoolExecutor
from datetime import datetime, timezone
from pathlib import Path

if sys.platform in ("win32", "cygwin", "msys"):
    sys.exit(
        "VelocityDB does not support Windows. Install it in WSL 2, which runs Linux on Windows: "
        "https://learn.microsoft.com/windows/wsl/install"
    )

import Cython
from setuptools import Extension, setup
from setuptools.command.bdist_wheel import bdist_wheel
from setuptools.command.build_ext import build_ext
from setuptools.modified import newer_group

CORE = "velocity/_core"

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
DEVELOPMENT_EXTRAS = {"bench", "dev", "docs", "libraries", "peers", "test"}
DIRECTIVES = {
    "language_level": "3",
    "binding": False,
    "embedsignature": True,
    "embedsignature.format": "clinic",  # the format that inspect.signature parses
    "freethreading_compatible": True,
    "boundscheck": bool(os.environ.get("VELOCITY_DEBUG")),
    "wraparound": False,
}


def compile_flags():
    flags = [
        "-std=gnu11",
        "-fvisibility=hidden",
        "-ffp-contract=off",  # fused multiply-add would round differently on Arm than on x86-64
        "-Wall",
        "-Wextra",
        "-Wno-unused-parameter",
        "-Werror=incompatible-pointer-types",
    ]
    sanitize = os.environ.get("VELOCITY_SANITIZE")
    if os.environ.get("VELOCITY_DEBUG"):
        flags += ["-O1", "-g", "-UNDEBUG", "-DVEL_DEBUG", "-Werror=unused-result"]
    else:
        flags += ["-O3", "-g0"]
    if sanitize:
        kinds = "address,undefined" if sanitize == "address" else sanitize
        flags += [f"-fsanitize={kinds}", "-fno-omit-frame-pointer", "-g"]
        # gcc warns at each fence that ThreadSanitizer does not model it.
        flags += ["-Wno-tsan"] if sanitize == "thread" else []
        return flags, [f"-fsanitize={kinds}"]
    if os.environ.get("VELOCITY_DEBUG"):
        return flags, []
    # The core has many small files. Inlining across them (LTO) makes a put about 20% faster.
    # There are no debug line tables, which would be half of the wheel. Symbols stay, for perf.
    lto = "-flto" if sys.platform == "darwin" else "-flto=auto"  # on all cores
    return [*flags, lto, "-fno-plt"], [lto, "-O3"]


def generated_flags(extension):
    """Return the flags for Cython's output, which takes twice as long to compile with -O3. Only
    the hot extensions gain from that: with -O2, a put needs 4% more instructions.
    """
    # GCC needs 15 seconds to check the indentation of the engine's file.
    flags = [*extension.extra_compile_args, "-Wno-misleading-indentation"]
    if "-O3" in flags and extension.name not in HOT:
        flags += ["-O1", "-fno-lto", "-w"]  # -O1 reports initialized values as uninitialized
    if "-g" in flags:
        flags += ["-g1"]  # line tables suffice for stack traces, and tracking variables is slow
    return flags


def extensions():
    named = os.environ.get("VELOCITY_EXTENSIONS", ",".join(EXTENSIONS))
    selected = [name for name in named.split(",") if name]
    compile_args, link_args = compile_flags()
    macros = [("CYTHON_USE_TYPE_SPECS", "0")]
    if sysconfig.get_config_var("Py_GIL_DISABLED"):
        macros.append(("VEL_FREE_THREADED", "1"))
    headers = sorted(str(p) for end in ("h", "pxd", "pxi") for p in Path(CORE).rglob(f"*.{end}"))
    return [
        Extension(
            f"velocity._core.{name}",
            [
                f"{CORE}/{name.replace('.', '/')}.pyx",
                *sorted(
                    str(p) for layer in EXTENSIONS[name] for p in Path(CORE, layer).glob("*.c")
                ),
            ],
            include_dirs=[CORE],
            depends=headers,
            define_macros=macros,
            libraries=["m", "dl"] if name == "engine" and sys.platform == "linux" else ["m"],
            extra_compile_args=compile_args,
            extra_link_args=[*link_args, "-pthread"],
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


class BuildExtensions(build_ext):
    """Builds on all CPUs, and compiles each C file once for all extensions that contain it."""

    def finalize_options(self):
        super().finalize_options()
        if self.inplace:
            # Keeps in-place builds, which may be debug builds, out of wheels.
            self.build_lib = str(Path("build", "inplace"))
        else:
            self.extensions = [e for e in self.extensions or () if not e.name.startswith(TESTING)]

    def build_extensions(self):
        outdated = [e for e in self.extensions if self.force or self.is_outdated(e)]
        outdated.sort(key=lambda e: -len(e.sources))  # the engine takes longest, so it starts first
        objects, links = {}, []
        pool = ThreadPoolExecutor(self.parallel or os.cpu_count())
        try:
            # Jobs start in order, so a link job waits only for jobs that have started.
            for extension in outdated:
                for source in extension.sources:
                    if source not in objects:
                        objects[source] = pool.submit(self.compile, source, extension)
                links.append(pool.submit(self.link, extension, objects))
            for link in links:
                link.result()
        finally:
            pool.shutdown(cancel_futures=True)

    def is_outdated(self, extension):
        inputs = [*extension.sources, *extension.depends]
        return newer_group(inputs, self.get_ext_fullpath(extension.name))

    def compile(self, source, extension):
        """Compile a C or Cython file, and return the path of the object file."""
        flags = extension.extra_compile_args
        if source.endswith(".pyx"):
            source, flags = cythonize(source), generated_flags(extension)
        [compiled] = self.compiler.compile(
            [source],
            output_dir=self.build_temp,
            macros=extension.define_macros,
            include_dirs=extension.include_dirs,
            extra_postargs=flags,
        )
        return compiled

    def link(self, extension, objects):
        self.compiler.link_shared_object(
            [objects[source].result() for source in extension.sources],
            self.get_ext_fullpath(extension.name),
            libraries=self.get_libraries(extension),
            extra_postargs=extension.extra_link_args,
        )


def cythonize(source):
    """Translate a Cython file to C in a new process, since Cython is not thread-safe."""
    generated = Path("build", "generated", source).with_suffix(".c")
    generated.parent.mkdir(parents=True, exist_ok=True)
    directives = ",".join(f"{name}={value}" for name, value in DIRECTIVES.items())
    command = [sys.executable, "-m", "cython", "-I.", "-X", directives, source, "-o", generated]
    subprocess.run(command, check=True)
    return str(generated)


def dependencies(distribution):
    """Map each direct runtime dependency to its requirements, as (extra or "", requirement)."""
    found = {}
    groups = {"": distribution.install_requires, **distribution.extras_require}
    for extra in sorted(groups.keys() - DEVELOPMENT_EXTRAS):
        for requirement in groups[extra]:
            name = re.match(r"[\w.-]+", requirement)[0]
            if name != distribution.get_name():
                found.setdefault(name, []).append((extra, requirement))
    return found


def sbom(distribution):
    """Return the wheel's software bill of materials (SBOM) as CycloneDX JSON."""
    from cyclonedx.model import bom, component, license  # only wheels need them
    from cyclonedx.output.json import JsonV1Dot6
    from packageurl import PackageURL

    def part(name, version=None, **more):
        url = PackageURL("pypi", name=name.lower(), version=version)
        return component.Component(name=name, version=version, purl=url, bom_ref=str(url), **more)

    root = part(
        distribution.get_name(),
        distribution.get_version(),
        licenses=[license.DisjunctiveLicense(id="MIT")],
    )
    parts = [
        part(
            "Cython",
            Cython.__version__,
            description="its generated C code is compiled into the extensions",
            licenses=[license.DisjunctiveLicense(id="Apache-2.0")],
        )
    ]
    for name, uses in dependencies(distribution).items():
        scope = "optional" if all(extra for extra, _ in uses) else "required"
        description = ", ".join(
            f"extra {extra}: {requirement}" if extra else f"runtime dependency: {requirement}"
            for extra, requirement in uses
        )
        parts.append(part(name, description=description, scope=component.ComponentScope(scope)))
    built = float(os.environ.get("SOURCE_DATE_EPOCH", time.time()))
    header = bom.BomMetaData(component=root, timestamp=datetime.fromtimestamp(built, timezone.utc))
    document = bom.Bom(components=parts, metadata=header)
    document.register_dependency(root, parts)
    return JsonV1Dot6(document).output_as_string(indent=2)


class BuildWheel(bdist_wheel):
    """Adds the SBOM to the wheel, at the location that PEP 770 specifies."""

    def write_wheelfile(self, wheelfile_base, *args, **more):
        super().write_wheelfile(wheelfile_base, *args, **more)
        directory = Path(wheelfile_base, "sboms")
        directory.mkdir()
        Path(directory, "velocitydb.cdx.json").write_text(sbom(self.distribution), "utf-8")


setup(
    **metadata(),
    cmdclass={"build_ext": BuildExtensions, "bdist_wheel": BuildWheel},
    ext_modules=extensions(),
)
