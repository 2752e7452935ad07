"""Run the benchmarks and print the results as Markdown.

    python -m bench.report [--quick] [--documents N] [--only peers,queries,...]
                           [--write docs/operations/benchmarks.md] [--summary README.md]
    python -m bench.report --against COMMIT [--rounds N] [--rows put,claim]

Progress goes to standard error and the tables to standard output. page.py describes the marks
that --write and --summary look for.
"""

import argparse
import json
import os
import sys
import tempfile
import time
import traceback
from dataclasses import asdict
from pathlib import Path
from typing import Any

from bench import against, page
from bench.harness import machine
from bench.harness.command import add_directory, progress, require_release_build
from bench.harness.section import Section, SkippedError
from bench.peers.registry import add_stores
from bench.sections import SECTIONS, SUMMARIZED
from bench.workloads.cluster.scheduler import add_baseline
from bench.workloads.storage import space

QUICK = {"documents": 100_000, "block_ms": 5, "load": 1_000_000, "quiet": 1}
ROUNDS_AGAINST = 25


def make_parser() -> argparse.ArgumentParser:
    parser = argparse.ArgumentParser(
        prog="python -m bench.report", description=__doc__.split("\n")[0]
    )
    add = parser.add_argument
    add(
        "--only",
        metavar="SECTION,...",
        help=f"run only these sections: {', '.join(SECTIONS)} "
        "(default: all, or with --write all that the page contains)",
    )
    add(
        "--documents",
        type=int,
        default=500_000,
        help="number of documents, from which each section derives its sizes "
        "(default: %(default)s)",
    )
    add(
        "--load",
        type=int,
        default=10_000_000,
        help="number of documents that the latency section loads (default: %(default)s)",
    )
    add(
        "--rounds",
        type=int,
        help=f"number of rounds of each measurement (default: {page.ROUNDS_MIN}, "
        f"or {ROUNDS_AGAINST} with --against)",
    )
    add(
        "--block-ms",
        type=float,
        default=20,
        help="duration of one timed block in ms; slow sections use a multiple "
        "(default: %(default)s)",
    )
    add(
        "--quiet",
        type=float,
        default=space.QUIET,
        metavar="SECONDS",
        help="time for which disk usage must be constant in the space section "
        "(default: %(default)s)",
    )
    quick = " ".join(f"{flag_of(name)} {value}" for name, value in QUICK.items())
    add("--quick", action="store_true", help=f"use smaller defaults: {quick}")
    add_directory(parser)
    add_stores(parser)
    add_baseline(parser)
    add_colonyos(parser)
    add("--write", type=Path, metavar="PAGE", help="update the tables and charts of this page")
    add("--summary", type=Path, metavar="FILE", help="update the headline tables in this file")
    add("--json", type=Path, metavar="FILE", help="write all samples to this file as JSON")
    add("--against", metavar="COMMIT", help="compare the working tree with this commit instead")
    add(
        "--rows",
        default="",
        metavar="TEXT,...",
        help="with --against, run only the rows whose name contains one of these strings",
    )
    return parser


def add_colonyos(parser: argparse.ArgumentParser) -> None:
    add = parser.add_argument_group("running ColonyOS servers, for colonyos-server").add_argument
    for flag, scheme in ("--colonyos", "HTTP"), ("--colonyos-tls", "HTTPS"):
        add(flag, metavar="URL", help=f"the server that uses {scheme}")
        add(
            f"{flag}-pids",
            type=int,
            nargs="+",
            metavar="PID",
            help="its process and its database's, whose CPU time is measured with their "
            "descendants",
        )
    add(
        "--colonyos-certs",
        type=Path,
        metavar="DIR",
        help="the directory of the HTTPS server's api.pem and api.key, and of their ca.pem",
    )
    add("--colonyos-version", default="of unknown version", metavar="TEXT", help="their version")


def flag_of(name: str) -> str:
    return f"--{name.replace('_', '-')}"


def parse(arguments: list[str] | None) -> argparse.Namespace:
    """Parse and validate the options, so that a mistake is reported before a long run."""
    parser = make_parser()
    if parser.parse_args(arguments).quick:
        parser.set_defaults(**QUICK)
    options = parser.parse_args(arguments)
    if options.documents < 1_000:
        parser.error(f"--documents must be at least 1000, got {options.documents}")
    if options.rounds is None:
        options.rounds = ROUNDS_AGAINST if options.against else page.ROUNDS_MIN
    if (options.write or options.summary) and options.rounds < page.ROUNDS_MIN:
        parser.error(
            f"--write and --summary require at least {page.ROUNDS_MIN} rounds, got {options.rounds}"
        )
    if options.rounds < 2:
        parser.error(f"--rounds must be at least 2, got {options.rounds}")
    options.machine = machine.description(options.dir or Path(tempfile.gettempdir()))
    try:
        options.only = selected_sections(options)
        if options.write:
            page.check_update(options.write, options.only)
        if options.summary:
            check_summary(options)
    except (OSError, ValueError) as error:
        parser.error(str(error))
    return options


def check_summary(options: argparse.Namespace) -> None:
    names = [name for name in SUMMARIZED if name in options.only]
    if not names:
        raise ValueError(
            f"--summary requires the section {' or '.join(SUMMARIZED)}. Add it to --only"
        )
    if "VelocityDB" not in options.stores:
        raise ValueError("--summary requires the store VelocityDB. Add it to --stores")
    for name in names:
        page.read_block(options.summary, name)


def selected_sections(options: argparse.Namespace) -> list[str]:
    if options.only:
        names = options.only.split(",")
    else:
        names = page.section_names(options.write) if options.write else list(SECTIONS)
    for name in names:
        if name not in SECTIONS:
            raise ValueError(f"unknown section {name!r}: expected one of {', '.join(SECTIONS)}")
    return names


def publish(name: str, section: Section, options: argparse.Namespace) -> None:
    peers = section.peers and f"Peers: {', '.join(section.peers)}."
    for text in filter(None, [section.tables, section.details, peers]):
        print(f"\n{text}", flush=True)
    if options.write:
        page.write_section(options.write, name, section, options.machine)
    if options.summary and name in SUMMARIZED:
        page.write_block(options.summary, name, section.summary)


def run_sections(options: argparse.Namespace) -> list[str]:
    """Save each section when it ends. Return those that failed, after running the others."""
    samples: dict[str, Any] = {"machine": options.machine}
    failed = []
    for name in options.only:
        progress(f"{name}: starting at load average {os.getloadavg()[0]:.1f}")
        start = time.monotonic()
        try:
            section = SECTIONS[name](options)
            samples[name] = section.samples
            if options.json:
                options.json.write_text(json.dumps(samples, default=asdict))
            publish(name, section, options)
        except SkippedError as error:
            progress(f"{name}: skipped: {error}")
        except Exception:
            traceback.print_exc()
            failed.append(name)
        progress(f"{name}: took {time.monotonic() - start:.0f} s")
    return failed


def main(arguments: list[str] | None = None) -> int:
    options = parse(arguments)
    require_release_build()
    if options.against:
        print(against.compare(options.against, options.rounds, options.rows))
        return 0
    print(options.machine, flush=True)
    if options.write:
        if set(options.only) == set(page.section_names(options.write)):
            page.clear(options.write)
        if not page.other_hardware(options.write, options.machine):
            page.write_block(options.write, page.MACHINE, options.machine)
    if failed := run_sections(options):
        progress(f"some sections failed. Repeat them with --only {','.join(failed)}")
    return 1 if failed else 0


if __name__ == "__main__":
    sys.exit(main())
