"""Hit ratios of the document cache, compared with policies simulated on the same traces.

    python -m bench.workloads.cache.hit_ratios [--documents N] [--size BYTES] [--share 0.1]
                                               [--accesses N]

The simulations hold a fraction of the documents. The engine gets the same fraction of their bytes
as cache_size, which must also cover its log addresses, its ghost entries and the rounding of
blocks. All caches start cold.
"""

import argparse
import tempfile
from itertools import chain, cycle, islice

import velocity
from bench.harness.data import Access, Uniform, Zipf
from bench.workloads.cache.policies import POLICIES, hit_ratio


def mixed(count: int, accesses: int) -> list[int]:
    """Return a Zipf trace with a scan of count / 20 documents after every count / 10 accesses."""
    zipf, starts = Zipf(count), Uniform(count)
    rounds = accesses // (count // 10 + count // 20)
    return list(
        chain.from_iterable(
            [*zipf.take(count // 10), *((start + i) % count for i in range(count // 20))]
            for start in starts.take(rounds)
        )
    )


def moving(count: int, accesses: int) -> list[int]:
    """Return a trace whose working set moves.

    It begins with Zipf on half of the documents. Then it reads the others in order, each followed
    by one of the count / 40 most recent.
    """
    back = Uniform(count // 40).take(count // 2)
    new = chain.from_iterable((n, n - b) for n, b in zip(range(count // 2, count), back))
    return [*Zipf(count // 2).take(accesses - count), *new]


def loop(count: int, accesses: int, share: float) -> list[int]:
    return list(islice(cycle(range(int(count * share * 1.1))), accesses))


def traces(count: int, accesses: int, share: float) -> dict[str, list[int]]:
    zipf: Access = Zipf(count)
    return {
        "Zipf 0.99": zipf.take(accesses),
        "Zipf and scans": mixed(count, accesses),
        "Moving working set": moving(count, accesses),
        "Loop over 1.1× the cache": loop(count, accesses, share),
    }


def engine_ratio(trace: list[int], count: int, size: int, share: float) -> float:
    with tempfile.TemporaryDirectory() as folder:
        with velocity.open(folder, storage_mode="persistent") as db:
            documents = db.create_collection("documents")
            for start in range(0, count, 1000):
                documents.put_many(
                    (f"d{n}", {"data": bytes(size)}) for n in range(start, min(start + 1000, count))
                )
            live = db.stats().live_bytes
        megabytes = max(1, round(live * share / (1 << 20)))
        with velocity.open(folder, storage_mode="persistent", cache_size=megabytes) as db:
            get = db["documents"].get
            for n in trace:
                get(f"d{n}")
            return db.stats().cache_hit_ratio


def main() -> None:
    parser = argparse.ArgumentParser(description=__doc__.splitlines()[0])
    add = parser.add_argument
    add("--documents", type=int, default=40_000, help="number of documents (default: %(default)s)")
    add("--size", type=int, default=1_000, help="bytes per document (default: %(default)s)")
    add("--accesses", type=int, default=400_000, help="trace length (default: %(default)s)")
    add("--share", type=float, default=0.1, help="fraction that is cached (default: %(default)s)")
    options = parser.parse_args()
    capacity = int(options.documents * options.share)
    print("| Trace, hit ratio in percent | " + " | ".join(POLICIES) + " | VelocityDB |")
    print("| --- |" + " ---: |" * (len(POLICIES) + 1))
    for name, trace in traces(options.documents, options.accesses, options.share).items():
        ratios = [hit_ratio(policy(capacity), trace) for policy in POLICIES.values()]
        ratios.append(engine_ratio(trace, options.documents, options.size, options.share))
        print(f"| {name} | " + " | ".join(f"{100 * ratio:.1f}" for ratio in ratios) + " |")


if __name__ == "__main__":
    main()
