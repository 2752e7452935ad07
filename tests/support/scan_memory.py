"""`python -m support.scan_memory URL` prints how much memory each way of reading requires.

It reads the collection "small" in all ways, and then "large". The output is JSON: for each way, the
bytes by which the peak resident size has grown since the last read of "small".
"""

import json
import os
import re
import sys
from pathlib import Path

import velocity
from support.waiting import DEADLINE
from velocity.py.tools.cli.program import main as command_line

STATUS = Path("/proc/self/status")  # unlike ru_maxrss, its peak excludes that of the parent
ALL = {"n": {"$gte": 0}}
SEVENTH = {"$expr": {"$eq": ["$n", 7]}}  # only our engine evaluates it
TOTAL = [{"$addFields": {"m": "$n"}}, {"$group": {"_id": None, "total": {"$sum": "$m"}}}]


def peak() -> int:
    return 1024 * int(re.search(r"VmHWM:\s*(\d+)", STATUS.read_text())[1])


def ways(url) -> dict:
    def export(things):
        assert command_line(["export", "--connect", url, things.name, "-o", os.devnull]) == 0

    return {
        "scan": lambda things: sum(1 for _ in things.scan()),
        "iteration": lambda things: sum(1 for _ in things),
        "filter": lambda things: things.find(SEVENTH),
        "sort by our engine": lambda things: things.find(sort="bytes", limit=3),
        "pipeline": lambda things: things.aggregate([{"$match": ALL}, *TOTAL]),
        "sorted pipeline": lambda things: things.aggregate(
            [{"$sort": {"n": -1}}, {"$limit": 10**6}, *TOTAL]
        ),
        "export": export,
    }


def main(url) -> None:
    with velocity.connect(url, timeout=DEADLINE) as db:
        for read in ways(url).values():
            read(db["small"])
        before, growth = peak(), {}
        for name, read in {**ways(url), "list": lambda things: things.find()}.items():
            read(db["large"])
            growth[name] = peak() - before
    print(json.dumps(growth))


if __name__ == "__main__":
    main(sys.argv[1])
