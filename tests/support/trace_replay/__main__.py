"""Replay an SWF trace through a queue, and check that each job takes effect exactly once."""

import argparse
import tempfile
from pathlib import Path
from pprint import pprint

from support.trace_replay.driver import replay


def main() -> None:
    parser = argparse.ArgumentParser("python -m support.trace_replay", description=__doc__)
    parser.add_argument("trace", type=Path, help="read the jobs from this .swf or .swf.gz file")
    parser.add_argument("--tls", action="store_true", help="use TLS (default: plain TCP)")
    parser.add_argument("--workers", type=int, default=4, help="start this many (default: 4)")
    parser.add_argument("--restarts", type=int, default=30, help="restart this often (default: 30)")
    options = parser.parse_args()
    if options.workers < 1 or options.restarts < 0:
        parser.error("--workers must be at least 1, and --restarts at least 0")
    transport = "tls" if options.tls else "tcp"
    with tempfile.TemporaryDirectory() as scratch:
        report = replay(options.trace, Path(scratch), transport, options.workers, options.restarts)
    pprint(report)
    report.check()


if __name__ == "__main__":
    main()
