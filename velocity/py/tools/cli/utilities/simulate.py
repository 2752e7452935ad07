"""The simulate command: runs a simulated cluster with injected faults and checks its invariants."""

import argparse
from collections import Counter
from typing import Any

from velocity._core.plurals import counted
from velocity.py.tools.cli.common.console import Progress, print_notice
from velocity.py.tools.cli.common.options import add_command, add_json, check_minimum
from velocity.py.tools.cli.common.values import print_result
from velocity.py.tools.formats.errors import InputError

SHOWN = ("reads", "leaders", "crashes", "snapshots", "member changes")


def add_commands(commands: Any) -> None:
    parser = add_command(
        commands,
        "simulate",
        run,
        "run a fault-injection simulation of a cluster",
        ["simulate --nodes 5 --schedules 2 --steps 500"],
        "A schedule is one reproducible sequence of operations and faults. Exits with 1 if a "
        "schedule violates an invariant.",
    )
    for option, default, help in (
        ("--seed", 1, "random seed of the first schedule"),
        ("--schedules", 1, "number of schedules, with consecutive seeds"),
        ("--nodes", 3, "number of nodes, from 1 to 9"),
        ("--steps", 3000, "number of steps per schedule"),
    ):
        parser.add_argument(
            option, type=int, default=default, metavar="N", help=f"{help} (default: {default})"
        )
    kinds = parser.add_mutually_exclusive_group()
    kinds.add_argument(
        "--eventual",
        action="store_true",
        help="simulate collections with the eventual consistency level",
    )
    kinds.add_argument(
        "--replicas",
        action="store_true",
        help="simulate calls of all methods on unequal nodes, and compare the replicas",
    )
    add_json(parser)


def run(options: argparse.Namespace) -> int:
    from velocity.py.tools.simulation.disks import InvariantViolation
    from velocity.py.tools.simulation.eventual import EventualWorld
    from velocity.py.tools.simulation.replicas import ReplicaWorld
    from velocity.py.tools.simulation.world import World

    if not 1 <= options.nodes <= 9:
        raise InputError(f"--nodes must be between 1 and 9, got {options.nodes}")
    check_minimum("--schedules", options.schedules, 1)
    check_minimum("--steps", options.steps, 1)
    kind: type[World | ReplicaWorld]
    if options.replicas:
        kind, shown = ReplicaWorld, ["calls", "entries", "crashes", "snapshots"]
    elif options.eventual:
        kind, shown = EventualWorld, ["local writes", *SHOWN]
    else:
        kind, shown = World, ["acknowledged writes", *SHOWN]
    total: Counter[str] = Counter()
    broken = 0
    progress = Progress("simulate", options.schedules)
    for seed in range(options.seed, options.seed + options.schedules):
        world = kind(options.nodes, seed)
        try:
            world.run(options.steps)
        except InvariantViolation as error:
            broken += 1
            print_notice(f"seed {seed}: invariant violated: {error}")
        total += world.count
        progress.show(seed - options.seed + 1)
    progress.end(options.schedules)
    total["reads"] = sum(count for name, count in total.items() if name.endswith(" reads"))
    counts = {name: total[name] for name in shown}
    seen = ", ".join(counted(count, name) for name, count in counts.items())
    print_result(
        options,
        {"schedules": options.schedules, "nodes": options.nodes, "broken": broken, **counts},
        f"{counted(options.schedules, 'schedules')} of {counted(options.nodes, 'nodes')}: {seen}",
        f"schedules that violated an invariant: {broken}" if broken else "no invariant violations",
    )
    return int(broken > 0)
