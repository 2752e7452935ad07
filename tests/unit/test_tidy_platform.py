"""Only velocity/_core/platform and velocity/py/platform depend on the operating system."""

import re
from pathlib import Path

import pytest

PACKAGE = Path(__file__).parents[2] / "velocity"
BRANCH = re.compile(
    r"""
    __linux__ | __APPLE__ | __GLIBC__ | \bsyscall\( | \bf(data)?sync\( | ["']/proc/(?!self/fd/1")
    | ^\#\s*(if|elif).*\b(CLOCK|F|MADV|MAP|MREMAP|MSG|O|SO|STATX|SYS|TCP)_[A-Za-z]
    | \bsys\.platform\b | \bos\.name\b | \bplatform\.system\(
    | \b(has|get)attr\((errno|fcntl|mmap|os|resource|select|signal|socket|time),
    """,
    re.VERBOSE,
)


def test_platform_branches_are_in_the_platform_layers():
    found = [
        f"{path.relative_to(PACKAGE)}: {line.strip()}"
        for pattern in ("*.[ch]", "*.py", "*.pyx", "*.px[di]")
        for path in PACKAGE.rglob(pattern)
        # The imitation of macOS recompiles only that layer, so its headers must not branch.
        if path.parent.name != "platform" or path.suffix == ".h"
        for line in path.read_text(encoding="utf-8").splitlines()
        if BRANCH.search(line)
    ]
    assert not found, "\n".join(found)


@pytest.mark.parametrize(
    "line",
    [
        "#ifdef __APPLE__",
        "#ifndef MSG_NOSIGNAL",
        "while (fsync(fd) < 0) {",
        'if sys.platform == "linux":',
        'if hasattr(socket, "TCP_KEEPIDLE"):',
        'open("/proc/meminfo")',
    ],
)
def test_the_check_finds_a_branch(line):
    assert BRANCH.search(line)
