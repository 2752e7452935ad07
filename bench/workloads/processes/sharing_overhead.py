"""Instructions that share=True adds to an owner's calls when it has no clients. Requires valgrind.

    python -m bench.workloads.processes.sharing_overhead [--count N]

All threads are counted, including the server's.
"""

from bench.harness.command import ROOT, parser_for, progress
from bench.harness.tables import table
from bench.instructions import compared, instructions


def main(arguments: list[str] | None = None) -> None:
    options = parser_for(__spec__, __doc__, 20_000).parse_args(arguments)
    counts = []
    for share in (False, True):
        progress(f"sharing overhead: share={share}")
        settings = {"data_dir": "data", "share": share}
        counts.append(instructions(ROOT, settings, options.count, options.dir, all_threads=True))
    print(
        table(
            ["Instructions per loop iteration", "`share=False`", "`share=True`", "Change"],
            compared(*counts),
        )
    )


if __name__ == "__main__":
    main()
