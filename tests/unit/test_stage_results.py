"""The CI scripts hide no failure, and resume only from results of the same commit and seed."""

import os
import re
import subprocess

import pytest

from support.stages import ROOT
from support.waiting import DEADLINE

pytestmark = pytest.mark.slow

# The variable B is the first command of stage b.
SCRIPT = """
set -euo pipefail
. "$STAGES"
stages=(a b c) seed=${SEED:-1} keep_going=${KEEP_GOING:-true}
stage_a() { run echo ran a; }
stage_b() { run eval "${B:-true}"; run echo ran b; }
stage_c() { run echo ran c; }
run_stages "$@"
"""
COMMIT = "git add . && git -c user.name=test -c user.email=test@localhost commit -qm change"
PASSED = "All stages have passed at commit "


@pytest.fixture
def shell(tmp_path):
    def shell(command):
        env = {"PATH": os.environ["PATH"], "STAGES": str(ROOT / ".ci/stages.sh")}
        return subprocess.run(
            command,
            shell=True,
            cwd=tmp_path,
            env=env,
            capture_output=True,
            text=True,
            timeout=DEADLINE,
        )

    (tmp_path / "gate").write_text(SCRIPT)
    (tmp_path / ".gitignore").write_text("build\n")
    shell(f"git init -q && {COMMIT}").check_returncode()
    return shell


def ran(done):
    return "".join(re.findall(r"(?m)^ran (\w)", done.stdout))


def test_a_failure_stops_the_script(shell):
    done = shell("KEEP_GOING=false B=false bash gate")
    assert (done.returncode, ran(done)) == (1, "a")


def test_the_gate_continues_after_a_failure_and_resumes_with_that_stage(shell):
    done = shell("B=false bash gate")
    assert (done.returncode, ran(done)) == (1, "abc")
    summary = re.findall(r"== (\w) +(\w+)", done.stdout.partition("Summary")[2])
    assert summary == [("a", "passed"), ("b", "FAILED"), ("c", "passed")]
    assert PASSED not in done.stdout
    done = shell("bash gate --resume")
    assert (done.returncode, ran(done)) == (0, "b")
    assert PASSED + shell("git rev-parse HEAD").stdout.strip() in done.stdout


def test_a_stage_does_not_inherit_a_selection_of_tests(shell):
    done = shell("""PYTEST_ADDOPTS=--co B='test -z "${PYTEST_ADDOPTS:-}"' bash gate""")
    assert done.returncode == 0


def test_some_stages_do_not_pass_the_gate(shell):
    assert shell("bash gate a").stdout.endswith(": b c\n")


@pytest.mark.parametrize(
    ("before", "remaining"),
    [
        ("bash gate", ""),
        ("bash gate --dry-run", "abc"),
        ("SEED=2 bash gate", "abc"),
        ("B='kill -KILL $$' bash gate", "bc"),
        ("B='kill -INT $$' bash gate", "bc"),
        ("bash gate; B=false bash gate", "b"),
        ("bash gate; KEEP_GOING=false B=false bash gate", "b"),
        (f"bash gate; touch new; {COMMIT}", "abc"),
        ("bash gate; touch new", "abc"),
        ("touch new; bash gate", "abc"),
        ("B='touch new' bash gate; rm new", "bc"),
        ("rm -rf .git; bash gate", "abc"),
    ],
)
def test_resuming_skips_only_what_has_passed(shell, before, remaining):
    shell(before)
    assert ran(shell("bash gate --resume")) == remaining
