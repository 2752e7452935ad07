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
import shlex
import sys
import tempfile
from pathlib import Path
from typing import Any

from bench import against, page
from bench.harness import machine
from bench.harness.command import add_directory, progress
from bench.harness.section import Section
from bench.peers.registry import add_stores
from bench.sections import SECTIONS, SUMMARIZED
from bench.workloads.cluster.scheduler import add_baseline
from bench.workloads.storage import space

QUICK = {"documents": 100_000, "rounds": 6, "block_ms": 5, "load": 1_000_000, "quiet": 1}
# The options that affect the figures, and therefore belong in the command below a table.
PARAMETERS = ("documents", "load", "rounds", "block_ms", "quiet", "stores", "baseline")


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
        default=1_000_000,
        help="number of documents in each store (default: %(default)s)",
    )
    add(
        "--load",
        type=int,
        default=10_000_000,
        help="number of documents that the latency section loads; growth loads twice as many "
        "(default: %(default)s)",
    )
    add(
        "--rounds",
        type=int,
        default=25,
        help="number of rounds; slow sections run a fraction of them (default: %(default)s)",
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
    add("--write", type=Path, metavar="PAGE", help="update the tables and charts of this page")
    add(
        "--other-machine",
        action="store_true",
        help="describe this machine below each table, and keep the page's own description",
    )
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
    if options.rounds < 2:
        parser.error(f"--rounds must be at least 2, got {options.rounds}")
    options.machine = machine.description(options.dir or Path(tempfile.gettempdir()))
    try:
        options.only = selected_sections(options)
        if options.write:
            page.check_update(options.write, options.only, page_machine(options))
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


def page_machine(options: argparse.Namespace) -> str:
    """Return the description of the machine that the page has after the run."""
    if options.other_machine:
        return page.read_block(options.write, page.MACHINE)
    return options.machine


def selected_sections(options: argparse.Namespace) -> list[str]:
    if options.only:
        names = options.only.split(",")
    else:
        names = page.section_names(options.write) if options.write else list(SECTIONS)
    for name in names:
        if name not in SECTIONS:
            raise ValueError(f"unknown section {name!r}: expected one of {', '.join(SECTIONS)}")
    return names


def footer(name: str, section: Section, options: argparse.Namespace) -> str:
    """Return the command that reproduces a section, and the versions of the peers in it."""
    defaults = make_parser().parse_args([])
    words = ["--only", name]
    for parameter in PARAMETERS:
        value = getattr(options, parameter)
        if value != getattr(defaults, parameter):
            words += [flag_of(parameter), *map(str, value if isinstance(value, list) else [value])]
    command = f'Command: `make bench ARGS="{shlex.join(words)}"`.'
    return f"{command} Peers: {', '.join(section.peers)}." if section.peers else command


def main(arguments: list[str] | None = None) -> int:
    options = parse(arguments)
    if options.against:
        print(against.compare(options.against, options.rounds, options.rows))
        return 0
    print(options.machine, flush=True)
    samples: dict[str, Any] = {"machine": options.machine}
    for name in options.only:
        progress(f"{name}: starting at load average {os.getloadavg()[0]:.1f}")
        section = SECTIONS[name](options)
        text = f"{section.tables}\n\n{footer(name, section, options)}"
        if options.other_machine:
            text += f"\n\nThis section was measured on a different machine:\n\n{options.machine}"
        print("", "\n\n".join(filter(None, [text, section.details])), sep="\n", flush=True)
        # Save after each section, so that a later failure does not lose it.
        samples[name] = section.samples
        if options.json:
            options.json.write_text(json.dumps(samples))
        if options.write:
            page.write_section(options.write, name, text, section.chart)
        if options.summary and name in SUMMARIZED:
            page.write_block(options.summary, name, section.summary)
    if options.write:
        page.write_block(options.write, page.MACHINE, page_machine(options))
    return 0


if __name__ == "__main__":
    sys.exit(main())
