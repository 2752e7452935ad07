"""Every test belongs to a stage of .ci/run, .ci/gate or .ci/search, and no stage hides a skip."""

import json
import os
import re
import subprocess
import sys

import pytest

from support.stages import ROOT, output_of, pytest_commands
from support.waiting import DEADLINE

pytestmark = pytest.mark.slow


def run(command, cwd=ROOT, input=None, **variables):
    path = os.pathsep.join([str(ROOT), str(ROOT / "tests")])
    env = os.environ | {"PYTHONPATH": path, "PYTEST_ADDOPTS": ""} | variables
    return subprocess.run(
        command, cwd=cwd, env=env, input=input, capture_output=True, text=True, timeout=3 * DEADLINE
    )


@pytest.fixture(scope="module")
def omitted(tmp_path_factory):
    """What the real commands omit, and what they omit after a deliberate mistake."""
    quick = list(pytest_commands(".ci/run"))
    full = list(pytest_commands(".ci/search"))  # it includes the gate's stages
    removed = re.compile(r" bench | tests/(upstream|mongodb|procedures|crash)")
    plans = {
        "both": quick + full,
        "run": quick,
        "fewer stages": [each for each in quick + full if not removed.search(each)],
        "half": [f"{each} --part=1/2" for each in quick],
        "eventual": ["python -m pytest tests/conformance --backend=eventual"],
    }
    report = tmp_path_factory.mktemp("stages") / "report.json"
    done = run([sys.executable, "-m", "support.stages", report], input=json.dumps(plans))
    assert done.returncode == 0, done.stdout + done.stderr
    return json.loads(report.read_text())


def test_every_test_belongs_to_a_stage(omitted):
    assert omitted["both"]["files"] + omitted["both"]["cases"] == []


def test_ci_run_has_each_conformance_case_on_a_cluster(omitted):
    assert omitted["run"]["cluster cases"] == []


def test_the_check_finds_the_tests_of_removed_stages(omitted):
    found = omitted["fewer stages"]["files"] + omitted["fewer stages"]["cases"]
    for path in (
        "bench",
        "tests/upstream",
        "tests/mongodb",
        "tests/procedures",
        "tests/crash/test_every_bit.py",
    ):
        assert any(name.startswith(path) for name in found), path


def test_the_check_finds_cases_that_a_part_omits_or_a_backend_skips(omitted):
    assert omitted["half"]["cluster cases"]
    assert omitted["eventual"]["cluster cases"]


@pytest.mark.parametrize("script", [".ci/run", ".ci/gate", ".ci/search"])
def test_every_stage_is_listed(script):
    text = (ROOT / script).read_text()
    text += "".join((ROOT / name).read_text() for name in re.findall(r"(?m)^\. (\S+)", text))
    defined = re.findall(r"(?m)^stage_(\w+)\(", text)
    assert sorted(output_of(script, "--list").split()) == sorted(defined)


def test_a_printed_seed_repeats_the_commands():
    first = output_of(".ci/search", "--dry-run")
    second = output_of(*first.splitlines()[0].partition(": ")[2].split())
    assert re.findall(r"(?m)^\+.*", first) == re.findall(r"(?m)^\+.*", second)


@pytest.mark.parametrize("script", [".ci/run", ".ci/gate"])
def test_the_seed_is_fixed(script):
    assert run([script, "--dry-run"], VELOCITY_TEST_SEED="7").stdout == output_of(
        script, "--dry-run"
    )


@pytest.mark.parametrize(
    ("strict", "summary"),
    [("", "4 skipped, 1 xfailed"), ("1", "1 failed, 1 skipped, 1 xfailed, 2 errors")],
)
def test_unexpected_skips_fail_in_ci(tmp_path, strict, summary):
    (tmp_path / "test_module.py").write_text("import pytest; pytest.importorskip('absent')")
    (tmp_path / "test_cases.py").write_text(
        "import pytest\n"
        "def test_program(): pytest.skip('needs fish')\n"
        "def test_backend(): pytest.skip('eventual lacks atomic')\n"
        "@pytest.mark.skip\ndef test_marked(): pass\n"
        "@pytest.mark.xfail\ndef test_known(): assert False\n"
    )
    command = [sys.executable, "-m", "pytest", "-psupport.skips", "--continue-on-collection-errors"]
    done = run(command, cwd=tmp_path, VELOCITY_TEST_STRICT=strict)
    assert f"= {summary} in " in done.stdout
