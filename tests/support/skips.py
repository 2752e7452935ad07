"""A pytest plugin that turns unexpected skips into failures if VELOCITY_TEST_STRICT is set.

A missing package or program is never expected: the stage that selects a test installs its needs.
"""

import os
import re
from collections.abc import Generator

import pytest

EXPECTED = (
    # The case does not apply to this backend, and runs on another.
    r"^\S+ (lacks|has no storage mode) ",
    r"cannot open a second client of this backend",
    r"does not support renames",
    r"requires MongoDB 8\.",
    r"its own data directory",
    # It does not apply to a free-threaded interpreter.
    r"^without its hooks, ",
    # It requires privileges, which no stage can install.
    r"^needs root,? to switch users",
    r"^cannot (create (namespaces|a memory cgroup)|mount .*) on this machine",
)


def pytest_addoption(parser: pytest.Parser) -> None:
    parser.addoption(
        "--expect-skip",
        action="append",
        default=[],
        metavar="REGEX",
        help="with VELOCITY_TEST_STRICT, also accept skips whose reason matches",
    )


def checked[Report: (pytest.CollectReport, pytest.TestReport)](
    report: Report, config: pytest.Config
) -> Report:
    if (
        os.environ.get("VELOCITY_TEST_STRICT")
        and report.skipped
        and not hasattr(report, "wasxfail")
    ):
        reason = report.longrepr[2].removeprefix("Skipped: ")
        if not any(re.search(each, reason) for each in (*EXPECTED, *config.option.expect_skip)):
            report.outcome = "failed"
            report.longrepr = f"Unexpected skip: {reason} (see tests/support/skips.py)"
    return report


@pytest.hookimpl(wrapper=True, tryfirst=True)
def pytest_runtest_makereport[Report: (pytest.CollectReport, pytest.TestReport)](
    item: pytest.Item,
) -> Generator[None, Report, Report]:
    return checked((yield), item.config)


@pytest.hookimpl(wrapper=True, tryfirst=True)
def pytest_make_collect_report[Report: (pytest.CollectReport, pytest.TestReport)](
    collector: pytest.Collector,
) -> Generator[None, Report, Report]:
    return checked((yield), collector.config)
