"""Builds the C core. Metadata is in pyproject.toml.

Switches (environment):
  VELOCITY_DEBUG=1            assertions on every invariant, -O1 at most, debug symbols
  VELOCITY_SANITIZE=address   -fsanitize=address,undefined (also: thread)
  VELOCITY_EXTENSIONS=a,b     build only these extensions (empty: none)
  VELOCITY_REPOSITORY=URL     where the project lives, on GitHub: its links in the metadata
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

# The layers of the core: each uses only those before it. An extension is one .pyx over the C files
# of some: `engine` is the database, the others let parts be tested and measured on their own.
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
    # The core is many small files: a put is a fifth faster when calls between them are inlined.
    # Lines for a debugger would be half of a wheel; symbols, which perf needs, stay.
    lto = "-flto" if sys.platform == "darwin" else "-flto=auto"  # on all cores
    return [*flags, lto, "-fno-plt"], [lto, "-O3", "-Wl,-S"]


def extensions():
    named = os.environ.get("VELOCITY_EXTENSIONS", ",".join(EXTENSIONS))
    wanted = [name for name in named.split(",") if name]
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
        for name in wanted
    ]


def metadata():
    """The page of the package; there its links to files of this tree need the repository."""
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
    """Extensions share C files and are built side by side: each has a place for its objects, lest
    one is linked while another writes it."""

    def finalize_options(self):
        super().finalize_options()
        if self.inplace:
            # Else wheels would take over what was built here, for debugging perhaps.
            self.build_lib = str(Path("build", "inplace"))
        else:
            self.extensions = [e for e in self.extensions or () if not e.name.startswith(TESTING)]

    def build_extension(self, ext):
        one = copy.copy(self)
        one.build_temp = os.path.join(self.build_temp, ext.name)
        super(BuildExtensions, one).build_extension(ext)


def materials(distribution):
    """What a wheel is made of and needs, as CycloneDX."""
    from cyclonedx.model import bom, component, license  # only wheels need them
    from cyclonedx.output.json import JsonV1Dot6
    from packageurl import PackageURL

    def part(name, version=None, **more):
        url = PackageURL("pypi", name=name.lower(), version=version)
        return component.Component(name=name, version=version, purl=url, bom_ref=str(url), **more)

    whole = part(
        distribution.get_name(),
        distribution.get_version(),
        licenses=[license.DisjunctiveLicense(id="MIT")],
    )
    parts = [
        part(
            "Cython",
            Cython.__version__,
            description="its C code is in the extensions",
            licenses=[license.DisjunctiveLicense(id="Apache-2.0")],
        )
    ]
    for wanted in distribution.install_requires:
        name = re.match(r"[\w.-]+", wanted)[0]
        parts.append(part(name, description=f"installed with the package: {wanted}"))
    made = float(os.environ.get("SOURCE_DATE_EPOCH", time.time()))
    about = bom.BomMetaData(component=whole, timestamp=datetime.fromtimestamp(made, timezone.utc))
    said = bom.Bom(components=parts, metadata=about)
    said.register_dependency(whole, parts)
    return JsonV1Dot6(said).output_as_string(indent=2)


class BuildWheel(bdist_wheel):
    """A wheel has its bill of materials where PEP 770 wants it."""

    def write_wheelfile(self, wheelfile_base, *args, **more):
        super().write_wheelfile(wheelfile_base, *args, **more)
        place = Path(wheelfile_base, "sboms")
        place.mkdir()
        Path(place, "velocitydb.cdx.json").write_text(materials(self.distribution), "utf-8")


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
            "embedsignature.format": "clinic",  # what inspect.signature reads
            "freethreading_compatible": True,
            "boundscheck": bool(os.environ.get("VELOCITY_DEBUG")),
            "wraparound": False,
        },
    )
    if "clean" not in sys.argv
    else [],
)
