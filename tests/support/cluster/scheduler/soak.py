"""Kills, pauses and partitions three nodes and their workers, and audits the jobs and locks.

Run with `make soak-cluster ARGS="--minutes 5 --rate 50 --seed 7"`. The seed determines the sequence
of faults, but not the timing of threads. A failed run keeps the data, the log output and the
clients' journal.
"""

import argparse
import itertools
import os
import random
import shutil
import signal
import tempfile
import time

from support.cluster.deployment import retried
from support.cluster.partitions import PartitionedDeployment
from support.cluster.scheduler.traffic import Traffic

CLIENTS = 3
RATE = 18  # jobs per second
LEASE = 3
LENGTHS = 0.3, 1, 2, 5, 8  # seconds of a fault: around an election, a lease and a call's timeout


class Faults:
    """Each method injects a fault, and ends it after `seconds`."""

    def __init__(self, nodes, traffic, choose):
        self._nodes, self._traffic = nodes, traffic
        self.seconds = choose.choice(LENGTHS)
        self.node = [*nodes.followers(), nodes.leader()][choose.choice([0, 1, 2, 2])]
        self.client = choose.choice(list(traffic.clients))
        self._outgoing = [(self.node, name) for name in nodes.addresses if name != self.node]
        self._incoming = [link[::-1] for link in self._outgoing]

    def _kill(self, *names):
        self._nodes.kill(*names)
        time.sleep(self.seconds)
        self._nodes.start(*names)

    def _pause(self, process):
        process.send_signal(signal.SIGSTOP)
        time.sleep(self.seconds)
        process.send_signal(signal.SIGCONT)

    def _cut(self, *links):
        self._nodes.cut(*links)
        time.sleep(self.seconds)
        self._nodes.heal()

    def kill_node(self):
        self._kill(self.node)

    def kill_all_nodes(self):
        self._kill(*self._nodes.addresses)

    def kill_client(self):
        self._traffic.kill(self.client)
        time.sleep(self.seconds)
        self._traffic.start()

    def pause_node(self):
        self._pause(self._nodes.processes[self.node])

    def pause_client(self):
        self._pause(self._traffic.clients[self.client])

    def isolate_node(self):
        self._cut(*self._outgoing, *self._incoming)

    def cut_outgoing_links(self):
        self._cut(*self._outgoing)

    def cut_incoming_links(self):
        self._cut(*self._incoming)

    def cut_all_links(self):
        self._cut(*itertools.permutations(self._nodes.addresses, 2))

    def rebuild_follower(self):
        """It takes as long as the snapshot does."""
        with self._nodes.connect() as db:
            retried(lambda: db.cluster.resync(self._nodes.followers()[0]))


FAULTS = [name for name in vars(Faults) if not name.startswith("_")]


def soak(directory, seed, seconds, rate=RATE):
    """Inject every fault at least once. Return the clients' events."""
    choose, began = random.Random(seed), time.monotonic()
    with PartitionedDeployment(directory) as nodes:
        nodes.start()
        options = {"rate": rate / CLIENTS, "lease": LEASE, "holds": False}
        with Traffic(nodes, seed=seed, **options) as traffic:
            for _ in range(CLIENTS):
                traffic.start()
            names = (it for _ in itertools.count() for it in choose.sample(FAULTS, len(FAULTS)))
            for number, name in enumerate(names):
                nodes.wait_for_voters(3)
                traffic.wait_for_progress()
                if number >= len(FAULTS) and time.monotonic() > began + seconds:
                    traffic.finish()
                    return traffic.events
                faults = Faults(nodes, traffic, choose)
                target = faults.client if "client" in name else faults.node
                print(f"{time.strftime('%X')} {name}, {target}, {faults.seconds} s", flush=True)
                getattr(faults, name)()


def main():
    parser = argparse.ArgumentParser(description=__doc__)
    parser.add_argument("--minutes", type=float, default=30, help="duration (default: 30)")
    parser.add_argument(
        "--rate", type=float, default=RATE, help=f"jobs per second (default: {RATE})"
    )
    parser.add_argument("--seed", type=int, default=1, help="seed of the faults (default: 1)")
    options = parser.parse_args()
    directory, began = tempfile.mkdtemp(prefix="velocity-soak-"), time.monotonic()
    print(f"After a failure, the data, logs and journal stay in {directory}")
    events = soak(directory, options.seed, 60 * options.minutes, options.rate)
    shutil.rmtree(directory)
    accepted, unknown = (sum(map(len, events[kind])) for kind in ("accepted", "unknown"))
    cores = sum(os.times()[:4]) / (time.monotonic() - began)
    print(
        f"{accepted} accepted jobs, {unknown} with an unknown outcome, "
        f"{len(events['increment'])} fenced increments, {cores:.2f} cores\n"
        "The queues are empty, the replicas agree, and each effect was applied once"
    )


if __name__ == "__main__":
    main()
