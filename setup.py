"""Builds the C core. Metadata is in pyproject.toml.

Environment variables:
  VELOCITY_DEBUG=1            assertions on every invariant, -O1 at most, debug symbols
  VELOCITY_SANITIZE=address   -fsanitize=address,undefined (also: thread)
  VELOCITY_EXTENSIONS=a,b     build only these extensions (empty: none)
  VELOCITY_REPOSITORY=URL     the GitHub repository, for the links in the package metadata
"""

import copy
import os
import re
import sys
import sysconfig
import time
from datetime import datetime, timezone
from pathlib import Path

import Cython
from Cython.Build import cythonize
from setuptools import Extension, setup
from setuptools.command.bdist_wheel import bdist_wheel
from setuptools.command.build_ext import build_ext

CORE = "velocity/_core"

# The layers of the core. Each uses only those before it. An extension is one .pyx file plus the C
# files of some layers. `engine` is the database; the others allow parts to be tested and measured
# in isolation.
LAYERS = (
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
    "codec": ("base", "value", "python"),
    "document": ("base", "value", "python"),
    "filter": ("base", "value", "python", "eval"),
    "grouping": ("base", "value", "python", "eval"),
    "limits": ("base",),
    "waiting": ("base",),
    "testing.memory": ("base", "heap"),
    "testing.storage": ("base", "value", "python", "log"),
    "engine": LAYERS,
}
TESTING = "velocity._core.testing."  # built in the source tree only, never into a wheel


def compile_flags():
    flags = [
        "-std=gnu11",
        "-fvisibility=hidden",
        "-Wall",
        "-Wextra",
        "-Wno-unused-parameter",
        "-Werror=incompatible-pointer-types",
    ]
    sanitize = os.environ.get("VELOCITY_SANITIZE")
    if os.environ.get("VELOCITY_DEBUG"):
        flags += ["-O1", "-g", "-UNDEBUG", "-DVEL_DEBUG", "-Werror=unused-result"]
    else:
        flags += ["-O3", "-g1"]
    if sanitize:
        kinds = "address,undefined" if sanitize == "address" else sanitize
        flags += [f"-fsanitize={kinds}", "-fno-omit-frame-pointer", "-g"]
        # gcc warns at each fence that ThreadSanitizer does not model it.
        flags += ["-Wno-tsan"] if sanitize == "thread" else []
        return flags, [f"-fsanitize={kinds}"]
    if os.environ.get("VELOCITY_DEBUG"):
        return flags, []
    # The core has many small files. Inlining across them (LTO) makes a put about 20% faster.
    # Debug line tables would be half of the wheel, so they are stripped. Symbols stay, for perf.
    lto = "-flto" if sys.platform == "darwin" else "-flto=auto"  # on all cores
    return [*flags, lto, "-fno-plt"], [lto, "-O3", "-Wl,-S"]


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
    """Gives each extension its own directory for object files.

    Extensions share C files and are built in parallel, so one could otherwise link an object file
    while another writes it.
    """

    def finalize_options(self):
        super().finalize_options()
        if self.inplace:
            # Keeps in-place builds, which may be debug builds, out of wheels.
            self.build_lib = str(Path("build", "inplace"))
        else:
            self.extensions = [e for e in self.extensions or () if not e.name.startswith(TESTING)]

    def build_extension(self, ext):
        one = copy.copy(self)
        one.build_temp = os.path.join(self.build_temp, ext.name)
        super(BuildExtensions, one).build_extension(ext)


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
    for requirement in distribution.install_requires:
        name = re.match(r"[\w.-]+", requirement)[0]
        parts.append(part(name, description=f"runtime dependency: {requirement}"))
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
    ext_modules=cythonize(
        extensions(),
        build_dir="build/cython",
        compiler_directives={
            "language_level": "3",
            "binding": False,
            "embedsignature": True,
            "embedsignature.format": "clinic",  # the format that inspect.signature parses
            "freethreading_compatible": True,
            "boundscheck": bool(os.environ.get("VELOCITY_DEBUG")),
            "wraparound": False,
        },
    )
    if "clean" not in sys.argv
    else [],
)
