"""simulate: runs the cluster's consensus under injected faults and validates its guarantees."""

from __future__ import annotations

import argparse
from collections import Counter
from typing import Any

from velocity.py.cli.common.console import Progress, say
from velocity.py.cli.common.errors import InputError
from velocity.py.cli.common.json_text import print_result
from velocity.py.cli.common.options import add_command, add_json

SHOWN = ("reads", "leaders", "crashes", "snapshots", "member changes")


def add_commands(commands: Any) -> None:
    simulate = add_command(commands, "simulate", run, "try a cluster's promises under faults")
    simulate.add_argument("--seed", type=int, default=1, metavar="N", help="the first schedule")
    simulate.add_argument("--schedules", type=int, default=1, metavar="N", help="how many")
    simulate.add_argument("--nodes", type=int, default=3, metavar="N", help="default: 3")
    simulate.add_argument("--eventual", action="store_true", help="try eventual collections")
    add_json(simulate)
    simulate.add_argument("--steps", type=int, default=3000, metavar="N", help="of a schedule")


def run(options: argparse.Namespace) -> int:
    from velocity.py.simulation.disks import InvariantViolation
    from velocity.py.simulation.eventual import EventualWorld
    from velocity.py.simulation.world import World

    if not 1 <= options.nodes <= 9 or options.schedules < 1 or options.steps < 1:
        raise InputError("--nodes is 1 to 9, --schedules and --steps are 1 or more")
    kind = EventualWorld if options.eventual else World
    writes = "local writes" if options.eventual else "acknowledged writes"
    total: Counter[str] = Counter()
    broken = 0
    progress = Progress("simulate", options.schedules)
    for seed in range(options.seed, options.seed + options.schedules):
        world = kind(options.nodes, seed)
        try:
            world.run(options.steps)
        except InvariantViolation as error:
            broken += 1
            say(f"seed {seed}: broken promise: {error}")
        total += world.count
        progress.show(seed - options.seed + 1)
    progress.end(options.schedules)
    total["reads"] = sum(count for name, count in total.items() if name.endswith(" reads"))
    counts = {name: total[name] for name in (writes, *SHOWN)}
    seen = ", ".join(f"{count:,} {name}" for name, count in counts.items())
    print_result(
        options,
        {"schedules": options.schedules, "nodes": options.nodes, "broken": broken, **counts},
        f"{options.schedules} schedules of {options.nodes} nodes: {seen}",
        f"{broken} broke a promise" if broken else "every promise was kept",
    )
    return int(broken > 0)
