"""Checks the dependencies and runtime extras, as resolved for each target of cibuildwheel.

`wheels` checks that the versions that an installer selects have wheels, also for the tests of a
wheel. `audit` checks them for known vulnerabilities. Both require uv, and the latter pip-audit.
"""

import argparse
import os
import re
import subprocess
import sys
import tempfile
import tomllib
from concurrent.futures import ThreadPoolExecutor
from functools import partial
from itertools import groupby, zip_longest
from pathlib import Path

ROOT = Path(__file__).resolve().parents[1]
PYPROJECT = tomllib.loads((ROOT / "pyproject.toml").read_text(encoding="utf-8"))
DEVELOPMENT_EXTRAS = {"bench", "dev", "docs", "libraries", "peers", "test"}
RUNTIME_EXTRAS = PYPROJECT["project"]["optional-dependencies"].keys() - DEVELOPMENT_EXTRAS
# cibuildwheel's names of the platforms, and uv's.
PLATFORMS = {
    "manylinux_x86_64": "x86_64-manylinux_2_28",
    "manylinux_aarch64": "aarch64-manylinux_2_28",
    "musllinux_x86_64": "x86_64-unknown-linux-musl",
    "musllinux_aarch64": "aarch64-unknown-linux-musl",
    "macosx_x86_64": "x86_64-apple-darwin",
    "macosx_arm64": "aarch64-apple-darwin",
}
TARGETS = [
    pattern.replace("*", platform)
    for pattern in PYPROJECT["tool"]["cibuildwheel"]["build"]
    for platform in PLATFORMS
]
FREE_THREADED = r"cp\d+t-"
# The exceptions, with patterns of their targets. docs/reference/platforms.md lists them.
PACKAGES_FROM_SOURCE = {"cryptography": "macosx_x86_64", "pysyncobj": ".", "pymongo": "musl"}
EXTRAS_WITHOUT_WHEELS = {"postgres": FREE_THREADED, "search": FREE_THREADED}


def matching(exceptions: dict[str, str], target: str) -> set[str]:
    return {name for name, pattern in exceptions.items() if re.search(pattern, target)}


def resolve(target: str, *options: str) -> set[str]:
    """Return NAME==VERSION for each package. Raises LookupError if uv fails."""
    python, platform = target.split("-")
    extras = RUNTIME_EXTRAS - matching(EXTRAS_WITHOUT_WHEELS, target)
    command = [sys.executable, "-m", "uv", "pip", "compile", "pyproject.toml", *options]
    command += ["--no-header", "--no-annotate", f"--extra={','.join(sorted(extras))}"]
    command += [f"--python-version=3.{python.removeprefix('cp3').removesuffix('t')}"]
    command += [f"--python-platform={PLATFORMS[platform]}"]
    env = os.environ | {"MACOSX_DEPLOYMENT_TARGET": "15.0"}  # the oldest in wheels.yml
    done = subprocess.run(command, cwd=ROOT, env=env, capture_output=True, text=True, timeout=900)
    if done.returncode:
        raise LookupError(done.stderr)
    return set(done.stdout.split())


def missing_wheels(free_threaded_python: str, target: str) -> str:
    """Describe the packages without wheels, or return an empty string."""
    # uv has no option for the free-threaded ABI, but takes it from an interpreter of any version.
    python = free_threaded_python if re.match(FREE_THREADED, target) else sys.executable
    resolved = partial(resolve, target, f"--python={python}", "--group=wheel-tests")
    allowed = [f"--no-binary={name}" for name in matching(PACKAGES_FROM_SOURCE, target)]
    try:
        with_wheels = resolved("--only-binary=:all:", *allowed)
        newer = sorted(resolved() - with_wheels)
    except LookupError as error:
        return str(error)
    return f"only older versions than {', '.join(newer)} have wheels" if newer else ""


def check_wheels(free_threaded_python: str) -> bool:
    with ThreadPoolExecutor(4) as pool:
        problems = list(pool.map(partial(missing_wheels, free_threaded_python), TARGETS))
    for target, problem in zip(TARGETS, problems):
        print(f"{target}: {problem or 'ok'}")
    return not any(problems)


def audit() -> bool:
    with ThreadPoolExecutor(4) as pool:
        pins = sorted(set().union(*pool.map(resolve, TARGETS)))
    print(f"Auditing {' '.join(pins)}", flush=True)
    versions = [list(group) for _, group in groupby(pins, lambda pin: pin.partition("==")[0])]
    command = [sys.executable, "-m", "pip_audit", "--strict", "--no-deps", "--disable-pip", "-r"]
    statuses = []
    # pip-audit accepts one version of each package in a run.
    for batch in zip_longest(*versions, fillvalue=""):
        with tempfile.NamedTemporaryFile("w") as file:
            print(*batch, sep="\n", file=file, flush=True)
            statuses.append(subprocess.run([*command, file.name], timeout=900).returncode)
    return not any(statuses)


if __name__ == "__main__":
    parser = argparse.ArgumentParser(description=__doc__)
    checks = parser.add_subparsers(dest="check", required=True)
    checks.add_parser("wheels").add_argument("free_threaded_python")
    checks.add_parser("audit")
    arguments = parser.parse_args()
    passed = audit() if arguments.check == "audit" else check_wheels(arguments.free_threaded_python)
    sys.exit(0 if passed else 1)
