"""Compare operators, transactions, models and asyncio with the simplest equivalent call.

    python -m bench.workloads.everyday.calls [--rounds N] [--dir DIRECTORY]

Times are the CPU time of the process. Those of a client include the server, which runs in it.
"""

import asyncio
import random
from collections.abc import Awaitable, Callable
from contextlib import closing
from dataclasses import dataclass
from functools import partial
from pathlib import Path
from typing import Any

import velocity
from bench.harness.command import add_rounds, parser_for, progress, temporary_directory
from bench.harness.data import SEED
from bench.harness.rounds import for_each, interleaved, verify
from bench.harness.tables import counted, latency_cell, quotient, table
from bench.workloads.everyday.orders import small_orders
from bench.workloads.everyday.wrappers import Run, typed_calls

COUNT, CALLS, TASKS = 5_000, 500, 32
EVENTS = [{"kind": "moved", "by": f"user{n}", "n": n, "text": "x" * 40} for n in range(36)]
SIZES = {"0.2 KB": {}, "2.5 KB": {"events": EVENTS}}
FIELDS = ["qty", "address.zip"]
OPERATORS = {
    "Nested `$set`": {"$set": {"address.zip": "1"}},
    "Nested `$inc`": {"$inc": {"address.visits": 1}},
    "`$push`": {"$push": {"log": 1}},
    "`$addToSet`": {"$addToSet": {"tags": "c"}},
}


@dataclass
class Row:
    """The nanoseconds of a call and of its baseline, in each round."""

    call: str
    baseline: str
    times: list[float]
    baseline_times: list[float]


class Workload:
    """Collects the rows. Each run makes one call for each of `ids`."""

    def __init__(self, rounds: int) -> None:
        self.rounds, self.rows = rounds, []
        self.orders = small_orders(COUNT)
        self.ids = random.Random(SEED).sample(list(self.orders), CALLS)

    def compare(self, call: str, run: Run, baseline: str, baseline_run: Run) -> None:
        times = interleaved({call: run, baseline: baseline_run}, self.rounds, CALLS)
        self.rows.append(Row(call, baseline, times[call], times[baseline]))

    def each(self, call: Callable[[str], object]) -> Run:
        return for_each(call, self.ids)

    def by_number(self, id: str) -> dict[str, int]:
        return {"number": self.orders[id]["number"]}

    def fill(self, db: velocity.VelocityDB, more: dict[str, Any]) -> velocity.Collection:
        orders = db.create_collection("orders")
        orders.put_many((id, fields | more) for id, fields in self.orders.items())
        orders.create_index("number")
        return orders


def measure_writes(work: Workload, db: velocity.VelocityDB, size: str) -> None:
    orders = db["orders"]

    def updates(change: dict[str, Any]) -> Run:
        return work.each(lambda id: orders.update(id, change))

    def transaction(id: str) -> None:
        with db.transaction() as tx:
            tx.update("orders", id, {"qty": tx.get("orders", id)["qty"] + 1})

    flat = "Flat `update`", updates({"state": "paid"})
    for title, change in OPERATORS.items():
        work.compare(f"{title}, {size}", updates(change), *flat)
    work.compare(f"Transaction, {size}", work.each(transaction), *flat)
    stored, runs = orders[work.ids[-1]], work.rounds + 1
    verify(
        "writes",
        [stored["address"]["visits"], stored["log"], stored["tags"], stored["qty"]],
        [runs, [1] * runs, ["a", "b", "c"], work.orders[stored.id]["qty"] + runs],
    )


def measure_projections(work: Workload, orders: velocity.Collection, size: str) -> None:
    whole = "`find` by index", work.each(lambda id: orders.find(work.by_number(id)).documents)
    for title, filter_of in {"index": work.by_number, "id": lambda id: {"_id": id}}.items():

        def find(id: str, filter_of: Any = filter_of) -> list[velocity.Document]:
            return orders.find(filter_of(id), fields=FIELDS).documents

        work.compare(f"`find` by {title} with `fields`, {size}", work.each(find), *whole)
        id = work.ids[0]
        verify("fields", find(id), [{"qty": orders[id]["qty"], "address": {"zip": "1"}}])


def awaited(
    loop: asyncio.AbstractEventLoop, ids: list[str], call: Callable[[str], Any], tasks: int = 1
) -> Run:
    async def task(own: list[str]) -> None:
        for id in own:
            await call(id)

    async def run() -> None:
        await asyncio.gather(*(task(ids[first::tasks]) for first in range(tasks)))

    return lambda: loop.run_until_complete(run())


async def opened(opening: Awaitable[Any]) -> Any:
    return await opening


async def in_coroutine(call: Callable[..., object], *arguments: object) -> object:
    return call(*arguments)


def measure_embedded_asyncio(work: Workload, loop: asyncio.AbstractEventLoop, folder: Path) -> None:
    """The baseline is the plain call in a coroutine, on another handle of the same engine."""
    wait = loop.run_until_complete
    db = wait(opened(velocity.aio.open(folder, storage_mode="persistent")))
    plain = work.fill(db._sync, {})
    orders = wait(db.collection("orders"))

    def calls(method: Callable[..., Any], arguments: Callable[[str], tuple]) -> Run:
        return awaited(loop, work.ids, lambda id: method(*arguments(id)))

    for name, arguments in {
        "get": lambda id: (id,),
        "put": lambda id: (id, work.orders[id]),
        "find_one": lambda id: (work.by_number(id),),
    }.items():
        ours = calls(getattr(orders, name), arguments)
        baseline = calls(partial(in_coroutine, getattr(plain, name)), arguments)
        work.compare(f"`await {name}`, `persistent`", ours, f"`{name}`", baseline)
    verify("await", wait(orders.find_one(work.by_number(work.ids[0]))).id, work.ids[0])
    wait(db.close())


def measure_asyncio_client(work: Workload, loop: asyncio.AbstractEventLoop) -> None:
    wait = loop.run_until_complete
    with velocity.open() as db, velocity.serve(db, "127.0.0.1:0") as server:
        work.fill(db, {})
        client = wait(opened(velocity.aio.connect(*server.addresses, timeout=60)))
        orders = wait(client.collection("orders"))
        with velocity.connect(*server.addresses, timeout=60) as plain:
            baseline = "A client's `get`", work.each(plain["orders"].get)
            for tasks, title in ((1, "one task"), (TASKS, f"{TASKS} tasks")):
                run = awaited(loop, work.ids, orders.get, tasks)
                work.compare(f"A client's `await get`, {title}", run, *baseline)
        verify("client", wait(orders.get(work.ids[0])), work.orders[work.ids[0]])
        wait(client.close())


def measure(rounds: int, parent: Path | None) -> list[Row]:
    work = Workload(rounds)
    for size, more in SIZES.items():
        with velocity.open() as db:
            orders = work.fill(db, more)
            measure_writes(work, db, size)
            measure_projections(work, orders, size)
    with temporary_directory(parent) as folder, closing(asyncio.new_event_loop()) as loop:
        measure_embedded_asyncio(work, loop, folder)
        measure_asyncio_client(work, loop)
        with velocity.open() as db:
            for comparison in typed_calls(db, work.ids):
                work.compare(*comparison)
    return work.rows


def calls_table(rows: list[Row]) -> str:
    cells = []
    for row in rows:
        times = latency_cell(row.times), latency_cell(row.baseline_times)
        cells.append([row.call, row.baseline, *times, quotient(*times)])
    head = ["Call", "Baseline", "Time", "Baseline's time", "Ratio"]
    caption = (
        f"**CPU time in µs per call** ({COUNT:,} documents, {counted(len(rows[0].times), 'round')})"
    )
    return f"{caption}\n\n{table(head, cells, labels=2)}"


def main(arguments: list[str] | None = None) -> None:
    parser = parser_for(__spec__, __doc__, count=None)
    add_rounds(parser, 9)
    options = parser.parse_args(arguments)
    progress("calls")
    print(calls_table(measure(options.rounds, options.dir)))


if __name__ == "__main__":
    main()
