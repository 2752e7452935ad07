"""The build repeats exactly the steps that a change affects. These tests build one small extension."""

import os
import shutil
import subprocess
import sys
import zipfile
from pathlib import Path

import pytest

from support.waiting import DEADLINE

pytestmark = pytest.mark.slow

ROOT = Path(__file__).parents[2]
PROBE = """
#include "base/probe.h"
__attribute__((visibility("default"))) int probe(void) { return PROBE; }
"""


class Tree:
    def __init__(self, root):
        self.root = root
        self.core = root / "velocity" / "_core"

    def run(self, *arguments, **variables):
        env = {"PATH": os.environ["PATH"], "VELOCITY_EXTENSIONS": "limits"}
        env |= {"VELOCITY_BUILD": "development"} | variables
        command = [sys.executable, *arguments]
        return subprocess.run(
            command, cwd=self.root, env=env, capture_output=True, text=True, timeout=DEADLINE
        )

    def build(self, **variables):
        return self.run("setup.py", "-q", "build_ext", "--inplace", **variables)

    def outputs(self):
        return {(path.name, path.stat().st_mtime_ns) for path in self.root.glob("build/**/*.[co]")}

    def rebuilt(self, **variables):
        """Build, and return the names of the C and object files that were written."""
        before = self.outputs()
        done = self.build(**variables)
        assert done.returncode == 0, done.stderr
        return {name for name, _ in self.outputs() - before}

    def extension(self):
        [path] = self.core.glob("limits.*.so")
        return path

    def probe(self):
        """Call the C function `probe` of the in-place extension."""
        code = "import ctypes, sys; print(ctypes.CDLL(sys.argv[1]).probe())"
        return self.run("-c", code, self.extension()).stdout.strip()


@pytest.fixture(scope="module")
def built(tmp_path_factory):
    tree = Tree(tmp_path_factory.mktemp("with space"))
    for name in ("LICENSE", "README.md", "pyproject.toml", "setup.py"):
        shutil.copy(ROOT / name, tree.root)
    ignored = shutil.ignore_patterns("*.so", "py", "__pycache__")
    shutil.copytree(ROOT / "velocity", tree.root / "velocity", ignore=ignored)
    (tree.core / "base/probe.c").write_text(PROBE)
    (tree.core / "base/probe.h").write_text("#ifndef PROBE\n#define PROBE 1\n#endif\n")
    done = tree.build()
    assert done.returncode == 0, done.stderr
    assert "Building the core (development): " in done.stderr
    assert tree.probe() == "1"
    return tree


@pytest.fixture
def tree(built, tmp_path):
    return Tree(shutil.copytree(built.root, tmp_path / "tree"))


def test_an_unchanged_tree_builds_nothing(tree):
    (tree.core / "base/base.h").touch()
    assert tree.rebuilt() == set()
    assert tree.build().stderr == ""


@pytest.mark.parametrize("name", ["probe.c", "probe.h"])
def test_an_edit_recompiles_only_its_users_even_with_an_older_time(tree, name):
    path = tree.core / "base" / name
    path.write_text("#define PROBE 2\n" + path.read_text())
    os.utime(path, (1, 1))
    assert tree.rebuilt() == {"probe.o"}
    assert tree.probe() == "2"


def test_an_edit_during_a_build_can_be_undone(tree):
    compiler = tree.root / "editing-cc"
    edit = "echo '#define PROBE 5' > velocity/_core/base/probe.h"
    compiler.write_text(f'#!/bin/sh\ncase "$EDIT $*" in 1*/probe.c*) {edit};; esac\nexec cc "$@"')
    compiler.chmod(0o755)
    header = tree.core / "base/probe.h"
    original = header.read_text()
    tree.rebuilt(CC="./editing-cc", EDIT="1")
    assert tree.probe() == "5"
    header.write_text(original)
    assert tree.rebuilt(CC="./editing-cc") == {"probe.o"}
    assert tree.probe() == "1"


def test_a_deleted_module_leaves_the_wheel(tree):
    def packaged():
        code = "from setuptools import build_meta; build_meta.build_wheel('dist')"
        tree.run("-c", code).check_returncode()
        with zipfile.ZipFile(*tree.root.glob("dist/*.whl")) as wheel:
            return set(wheel.namelist())

    (module := tree.root / "velocity/gone.py").touch()
    before = packaged()
    module.unlink()
    assert before - packaged() == {"velocity/gone.py"}


def test_an_edit_of_a_cython_declaration_runs_cython(tree):
    with (tree.core / "limits.pxd").open("a") as file:
        file.write("\nctypedef int probe_t\n")
    assert tree.rebuilt() == {"limits.c", "limits.o"}


def test_a_deleted_file_leaves_the_extension(tree):
    (tree.core / "base/probe.c").unlink()
    assert tree.rebuilt() == set()
    assert b"\0probe\0" not in tree.extension().read_bytes()


def test_new_flags_recompile_without_cython(tree):
    assert "limits.c" not in tree.rebuilt(CFLAGS="-DPROBE=3")
    assert tree.probe() == "3"


def test_profiles_alternate_without_recompiling(tree):
    development = tree.extension().read_bytes()
    assert "probe.o" in tree.rebuilt(VELOCITY_BUILD="release")
    assert tree.extension().read_bytes() != development
    assert tree.rebuilt() == set()
    assert tree.extension().read_bytes() == development


@pytest.mark.parametrize("name", ["probe.o", "probe.o.json", "limits.c", "limits.*.so"])
def test_a_truncated_output_is_rebuilt(tree, name):
    paths = [*tree.root.glob(f"build/**/{name}"), tree.extension()]
    for path in paths:
        os.truncate(path, 10)
    tree.rebuilt()
    assert min(path.stat().st_size for path in paths) > 10
    assert tree.probe() == "1"


def test_an_error_fails_every_build_until_it_is_fixed(tree):
    (tree.core / "base/probe.h").unlink()
    for _ in range(2):
        done = tree.build()
        assert done.returncode == 1 and "probe.h" in done.stderr
    (tree.core / "base/probe.h").write_text("#define PROBE 4\n")
    assert tree.rebuilt() == {"probe.o"}
    assert tree.probe() == "4"


@pytest.mark.parametrize("variable", ["VELOCITY_BUILD", "CC"])
def test_a_wrong_setting_is_named(tree, variable):
    done = tree.build(**{variable: "absent"})
    assert done.returncode == 1
    assert variable in done.stderr and "absent" in done.stderr and "Traceback" not in done.stderr


def test_a_compiler_without_c23_is_named(tree):
    compiler = tree.root / "old-cc"
    compiler.write_text('#!/bin/sh\ncase "$*" in *-std=gnu23*) exit 1;; esac\nexec cc "$@"')
    compiler.chmod(0o755)
    done = tree.build(CC="./old-cc")
    assert done.returncode == 1
    assert done.stderr.startswith("The C compiler must support C23, but ./old-cc does not")


@pytest.mark.parametrize(
    ("name", "old", "new", "message"),
    [
        ("pyproject.toml", 'requires-python = ">=3', 'requires-python = ">=4', "requires Python 4"),
        ("setup.py", "PyObject* default_value", "PyObject* other", "has changed dict.get"),
    ],
)
def test_an_unsuitable_python_or_cython_is_named(tree, name, old, new, message):
    path = tree.root / name
    path.write_text(path.read_text().replace(old, new))
    done = tree.build()
    assert done.returncode == 1
    assert message in done.stderr and "Traceback" not in done.stderr
