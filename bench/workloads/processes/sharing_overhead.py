"""What sharing costs an owner whom nobody asks: instructions of its own calls. It needs valgrind.

    python -m bench.workloads.processes.sharing_overhead [--count N]

All threads are counted, those of the server included.
"""

from bench.against import ROOT
from bench.harness.command import parser_for, say
from bench.harness.tables import table
from bench.instructions import compared, instructions


def main(arguments: list[str] | None = None) -> None:
    options = parser_for("workloads.processes.sharing_overhead", __doc__, 20_000).parse_args(
        arguments
    )
    counts = []
    for share in (False, True):
        say(f"unasked: share={share}")
        settings = {"data_dir": "data", "share": share}
        counts.append(instructions(ROOT, settings, options.count, options.dir, all_threads=True))
    print(
        table(
            ["instructions of a call and its loop", "alone", "share=True", "more"],
            compared(*counts),
        )
    )


if __name__ == "__main__":
    main()
