"""Shared and served databases beside redis-server over a unix socket, in one run.

    python -m bench.workloads.processes.served [--rounds N] [--seconds S]

Redis is asked by redis-py with hiredis, and keeps msgpack. Ours keeps a log. `shared` opens the directory
with share=True beside its owner, `TCP` asks the same process over 127.0.0.1, and `TLS` with certificates. Results are dicts, and what is written was made before.
One caller: the median time of a call, in rounds that take turns, and the processor time that both sides take for one,
which is the better measure on a machine that has other work. Eight processes: calls in a second. A figure is the median of the rounds;
in parentheses, how many times as quick as Redis, or as many, of the same round.
"""

from __future__ import annotations

import argparse
import multiprocessing
import socket
import statistics
import subprocess
import sys
import tempfile
import time
from collections.abc import Callable, Iterator
from contextlib import ExitStack, contextmanager
from pathlib import Path
from typing import Any

import msgpack

import velocity
from bench.harness.timing import percentile
from velocity.py.cli.admin.certificates import make_certificates

COUNT = 10_000  # documents
CLIENTS = 8
MANY = 100
SWAP = """
local there = cmsgpack.unpack(redis.call('GET', KEYS[1]))
local wanted, value = cmsgpack.unpack(ARGV[1]), cmsgpack.unpack(ARGV[2])
for name, each in pairs(wanted) do if there[name] ~= each then return 0 end end
for name, each in pairs(value) do there[name] = each end
redis.call('SET', KEYS[1], cmsgpack.pack(there))
return 1
"""

Call = Callable[[int], object]


DOCUMENTS = [
    {
        "name": f"User {n}",
        "age": n % 90,
        "email": f"u{n}@example.org",
        "state": "waiting",
        "priority": n,
    }
    for n in range(COUNT)
]
IDS = [f"u{n}" for n in range(COUNT)]
PAIRS = list(zip(IDS, DOCUMENTS))
OWNER = """
import sys, threading, velocity
db = velocity.open(sys.argv[1], share=True)
db.create_collection("users")
for tls in None, velocity.TLSConfig(*sys.argv[2:]):
    print(velocity.serve(db, "127.0.0.1:0", tls=tls).addresses[0], flush=True)
computes = threading.Event()
def listen():
    for line in sys.stdin:
        computes.set() if line == "compute\\n" else computes.clear()
threading.Thread(target=listen, daemon=True).start()
while computes.wait():
    sum(range(1000))
"""


def some(items: list[Any], n: int) -> list[Any]:
    at = n % (COUNT - MANY)
    return items[at : at + MANY]


def redis_calls(address: str) -> dict[str, Call]:
    import redis

    client = redis.Redis(unix_socket_path=address, single_connection_client=True)
    swap = client.register_script(SWAP)
    pack, unpack = msgpack.packb, msgpack.unpackb
    return {
        "get": lambda n: unpack(client.get(IDS[n % COUNT])),
        "put": lambda n: client.set(IDS[n % COUNT], pack(DOCUMENTS[n % COUNT])),
        "compare_and_swap": lambda n: swap(
            [IDS[n % COUNT]], [pack({"state": "waiting"}), pack({"age": n % 90})]
        ),
        "get_many of 100": lambda n: [unpack(each) for each in client.mget(some(IDS, n))],
        "put_many of 100": lambda n: client.mset(
            {id: pack(fields) for id, fields in some(PAIRS, n)}
        ),
    }


def certificates(directory: str) -> list[str]:
    """As TLSConfig takes them."""
    return [f"{directory}/{name}" for name in ("ca.pem", "both.pem", "both.key")]


def shared_calls(directory: str) -> dict[str, Call]:
    return our_calls(velocity.open(directory, share=True))


def tcp_calls(address: str) -> dict[str, Call]:
    return our_calls(velocity.connect(address))


def tls_calls(address: str) -> dict[str, Call]:
    """address: HOST:PORT, a space, and the directory of the certificates."""
    address, _, directory = address.partition(" ")
    return our_calls(velocity.connect(address, tls=velocity.TLSConfig(*certificates(directory))))


def our_calls(db: Any) -> dict[str, Call]:
    users = db.collection("users")
    return {
        "get": lambda n: users[IDS[n % COUNT]].to_dict(),
        "put": lambda n: users.put(IDS[n % COUNT], DOCUMENTS[n % COUNT]),
        "compare_and_swap": lambda n: users.compare_and_swap(
            IDS[n % COUNT], {"state": "waiting"}, {"age": n % 90}
        ),
        "get_many of 100": lambda n: [
            each.to_dict() for each in users.get_many(some(IDS, n)) if each
        ],
        "put_many of 100": lambda n: users.put_many(some(PAIRS, n)),
    }


STORES = {"Redis": redis_calls, "shared": shared_calls, "TCP": tcp_calls, "TLS": tls_calls}


class Servers:
    """Both running, and how to reach them."""

    def __init__(self, directory: str, ending: ExitStack) -> None:
        socket = f"{directory}/redis.sock"
        command = ["redis-server", "--port", "0", "--save", "", "--unixsocket", socket]
        redis = subprocess.Popen(command, stdout=subprocess.DEVNULL, cwd=directory)
        make_certificates(directory, {"both": ["127.0.0.1"]})
        self.owner = subprocess.Popen(
            [sys.executable, "-c", OWNER, f"{directory}/data", *certificates(directory)],
            stdin=subprocess.PIPE,
            stdout=subprocess.PIPE,
            text=True,
        )
        for process in (redis, self.owner):
            ending.enter_context(process)
            ending.callback(process.terminate)
        assert self.owner.stdout
        tcp, tls = (self.owner.stdout.readline().strip() for _ in range(2))
        while not Path(socket).exists():
            assert redis.poll() is None, "redis-server did not start"
            time.sleep(0.01)
        self.addresses = {
            "Redis": socket,
            "shared": f"{directory}/data",
            "TCP": tcp,
            "TLS": f"{tls} {directory}",
        }
        self.pids = dict.fromkeys(STORES, self.owner.pid) | {"Redis": redis.pid}

    @contextmanager
    def computing(self) -> Iterator[None]:
        """The owner's main thread keeps its interpreter meanwhile."""
        assert self.owner.stdin
        for line in ("compute\n", "rest\n"):
            self.owner.stdin.write(line)
            self.owner.stdin.flush()
            if line == "compute\n":
                yield


def call_ns(call: Call, seconds: float) -> list[int]:
    """How long each call takes, in order of length."""
    times, end, n = [], time.perf_counter() + seconds, 0
    while time.perf_counter() < end:
        begun = time.perf_counter_ns()
        call(n)
        times.append(time.perf_counter_ns() - begun)
        n += 7
    return sorted(times)


def cpu_us(pid: int) -> float:
    """Processor time of a process so far, with all its threads."""
    files = Path(f"/proc/{pid}/task").glob("*/schedstat")
    return sum(int(file.read_text().split()[0]) for file in files) / 1000


ECHO = """
import socket
with socket.create_server(("127.0.0.1", 0)) as server:
    print(server.getsockname()[1], flush=True)
    with server.accept()[0] as client:
        client.setsockopt(socket.IPPROTO_TCP, socket.TCP_NODELAY, 1)
        while data := client.recv(200):
            client.send(data)
"""


def echo_us(seconds: float) -> float:
    """What the kernel alone takes for a call over TCP: 100 bytes there and back."""
    with subprocess.Popen(
        [sys.executable, "-c", ECHO], stdout=subprocess.PIPE, text=True
    ) as server:
        assert server.stdout
        with socket.create_connection(("127.0.0.1", int(server.stdout.readline()))) as client:
            client.setsockopt(socket.IPPROTO_TCP, socket.TCP_NODELAY, 1)
            times = call_ns(lambda _: (client.send(bytes(100)), client.recv(200)), seconds)
    return statistics.median(times) / 1000


def call_us(call: Call, pid: int, seconds: float) -> float:
    """Processor time of a call, here and in the server."""
    begun, end, n = time.process_time() * 1e6 + cpu_us(pid), time.perf_counter() + seconds, 0
    while time.perf_counter() < end:
        call(n * 7)
        n += 1
    return (time.process_time() * 1e6 + cpu_us(pid) - begun) / n


def work(store: str, address: str, tasks: Any, results: Any) -> None:
    """One of the eight processes: for each task, how many calls it made until the moment given."""
    calls = STORES[store](address)
    results.put(0)
    while task := tasks.get():
        row, begin, end = task
        call, made = calls[row], 0
        while time.monotonic() < begin:
            time.sleep(0.001)
        while time.monotonic() < end:
            call(made * 7)
            made += 1
        results.put(made)


class Crowd:
    """Eight clients of one store."""

    def __init__(self, store: str, address: str) -> None:
        context = multiprocessing.get_context("spawn")
        self._queues = [context.Queue() for _ in range(CLIENTS)]
        self._results = context.Queue()
        self._processes = [
            context.Process(target=work, args=(store, address, queue, self._results), daemon=True)
            for queue in self._queues
        ]
        for process in self._processes:
            process.start()
        for _ in self._processes:
            self._results.get()

    def rate(self, row: str, seconds: float) -> float:
        """Calls in a second, of all together."""
        begin = time.monotonic() + 0.05
        for queue in self._queues:
            queue.put((row, begin, begin + seconds))
        return sum(self._results.get() for _ in self._queues) / seconds

    def close(self) -> None:
        for queue in self._queues:
            queue.put(None)
        for process in self._processes:
            process.join()


Row = tuple[str, list[dict[str, float]]]  # what it is, and for each round the figure of each store


def measure(rounds: int, seconds: float) -> Iterator[Row]:
    with tempfile.TemporaryDirectory(prefix="served") as directory, ExitStack() as ending:
        servers = Servers(directory, ending)
        calls = {name: connect(servers.addresses[name]) for name, connect in STORES.items()}
        for name in ("Redis", "shared"):
            for n in range(0, COUNT, MANY):
                calls[name]["put_many of 100"](n)
            calls[name]["put_many of 100"](COUNT - MANY - 1)
            calls[name]["put"](COUNT - 1)

        def in_turns(figure: Callable[[str, str], float], row: str) -> list[dict[str, float]]:
            return [{name: figure(name, row) for name in STORES} for _ in range(rounds)]

        def median_us(name: str, row: str) -> float:
            return statistics.median(call_ns(calls[name][row], seconds)) / 1000

        def p99_us(name: str, row: str) -> float:
            return percentile(call_ns(calls[name][row], seconds), 0.99) / 1000

        def processors_us(name: str, row: str) -> float:
            return call_us(calls[name][row], servers.pids[name], seconds)

        for row in calls["Redis"]:
            yield f"one caller, µs: {row}", in_turns(median_us, row)
            yield f"one caller, µs of processors: {row}", in_turns(processors_us, row)
        with servers.computing():
            yield "one caller, µs: get, p99 while the owner computes", in_turns(p99_us, "get")
        crowds = {name: Crowd(name, servers.addresses[name]) for name in STORES}

        def rate(name: str, row: str) -> float:
            return crowds[name].rate(row, seconds)

        for row in calls["Redis"]:
            yield f"{CLIENTS} clients, calls/s: {row}", in_turns(rate, row)
        for crowd in crowds.values():
            crowd.close()


def cells(row: str, rounds: list[dict[str, float]]) -> Iterator[str]:
    """The medians, beside Redis."""
    slower = row.startswith("one")  # a time; else a rate
    for name in STORES:
        times = [
            each["Redis"] / each[name] if slower else each[name] / each["Redis"] for each in rounds
        ]
        beside = "" if name == "Redis" else f" ({statistics.median(times):.1f}×)"
        yield f"{statistics.median(each[name] for each in rounds):,.1f}{beside}"


def main() -> None:
    parser = argparse.ArgumentParser(
        description=__doc__, formatter_class=argparse.RawTextHelpFormatter
    )
    parser.add_argument("--rounds", type=int, default=7)
    parser.add_argument("--seconds", type=float, default=0.5, help="of each store in a round")
    options = parser.parse_args()
    print(f"| | {' | '.join(STORES)} |\n|---|{'---:|' * len(STORES)}")
    for row, rounds in measure(options.rounds, options.seconds):
        print(f"| {row} | {' | '.join(cells(row, rounds))} |", flush=True)
    print(f"\nA bare echo over 127.0.0.1 takes {echo_us(options.seconds):.1f} µs.")


if __name__ == "__main__":
    main()
