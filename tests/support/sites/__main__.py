"""Runs all sites at the same time: `make soak-frameworks ARGS="--minutes 30"`."""

import argparse
import shutil
import signal
import sys
import tempfile
import traceback
from concurrent.futures import ThreadPoolExecutor
from pathlib import Path

from support.sites.run import Plan, Run
from support.sites.site import DEPLOYMENTS, WORKERS, Site
from support.soak.long import say


def parse() -> argparse.Namespace:
    parser = argparse.ArgumentParser(prog="python -m support.sites", description=__doc__)
    parser.add_argument("--minutes", type=float, default=Plan.minutes, help="duration")
    parser.add_argument("--framework", choices=WORKERS, action="append", help="default: all")
    parser.add_argument("--deployment", choices=DEPLOYMENTS, action="append", help="default: both")
    parser.add_argument("--rate", type=float, default=Plan.rate, help="tasks per second and site")
    parser.add_argument("--every", type=float, default=Plan.every, help="seconds per disruption")
    parser.add_argument("--seed", default=Plan.seed)
    parser.add_argument("--keep", action="store_true", help="keep the logs even without a fault")
    return parser.parse_args()


def report_of(run: Run) -> list[str]:
    """An error in one run does not discard the reports of the others."""
    try:
        return run.perform()
    except Exception:
        run.faults.append(traceback.format_exc())
        return [f"FAULT: {fault}" for fault in run.faults]


def main() -> int:
    options, root = parse(), Path(tempfile.mkdtemp(prefix="sites"))
    plan, runs = Plan(options.minutes, options.rate, options.every, options.seed), {}
    for framework in options.framework or WORKERS:
        for deployment in options.deployment or DEPLOYMENTS:
            name = f"{framework}-{deployment}"
            runs[name] = Run(Site(framework, deployment, root / name), plan)

    def interrupt(*_: object) -> None:
        for run in runs.values():
            run.faults.append("the run was interrupted")
            run.stopped.set()

    signal.signal(signal.SIGINT, interrupt)
    signal.signal(signal.SIGTERM, interrupt)
    say("all", f"{plan}. Sizes are in MiB. The logs are in {root}")
    with ThreadPoolExecutor(len(runs)) as pool:
        for name, report in zip(runs, list(pool.map(report_of, runs.values()))):
            say(name, *report)
    has_failed = any(run.faults for run in runs.values())
    if not (has_failed or options.keep):
        shutil.rmtree(root)
    return int(has_failed)


if __name__ == "__main__":
    sys.exit(main())
