"""Kills, replaces, pauses and partitions the nodes of a cluster while clients increment a counter.

Run with `make replacing ARGS="--seconds 60 --seed 7"`. Each acknowledged increment must be
applied once and in real-time order, and all nodes must end with the same count. Porcupine checks
the history of additional clients (registers.py).
"""

import argparse
import contextlib
import random
import tempfile
import time

import velocity
from support.cluster.clients import Counting
from support.cluster.nodes import Nodes
from support.cluster.registers import Registers, is_linearizable, stale_read
from support.waiting import attempts, eventually


def wait_for_three_voters(nodes):
    with nodes.connect() as db:
        eventually(lambda: sum(each.role != "learner" for each in db.cluster.members()) == 3)


def remove(nodes, name):
    for _ in attempts(lambda: f"{name} could not be removed"):
        try:
            with nodes.connect() as db:
                return db.cluster.remove_node(name)
        except velocity.UnavailableError:  # there is no leader yet
            continue


def replace(nodes, counting, choose, number):
    victim = choose.choice(sorted(nodes.processes))
    nodes.kill(victim)
    counting.wait_for_progress()
    if choose.random() < 0.4:
        nodes.start(victim)
    else:
        remove(nodes, victim)
        nodes.start(f"n{number}", choose.choice(sorted(nodes.processes)))
    wait_for_three_voters(nodes)


def leader_is_cut_off(nodes, counting, choose):
    nodes.links.isolate(nodes.leader())
    counting.wait_for_progress()
    nodes.links.heal()


def leader_cannot_send(nodes, counting, choose):
    leader = nodes.leader()
    nodes.links.cut(*((leader, other) for other in nodes.processes if other != leader))
    counting.wait_for_progress()
    nodes.links.heal()


def leader_cannot_receive(nodes, counting, choose):
    leader = nodes.leader()
    nodes.links.cut(*((other, leader) for other in nodes.processes if other != leader))
    counting.wait_for_progress()
    nodes.links.heal()


def one_link_fails(nodes, counting, choose):
    nodes.links.cut(tuple(choose.sample(sorted(nodes.processes), 2)))
    counting.wait_for_progress()
    nodes.links.heal()


def leader_is_paused(nodes, counting, choose):
    leader = nodes.leader()
    nodes.pause(leader)
    counting.wait_for_progress()
    nodes.resume(leader)


def rolling_restart(nodes, counting, choose):
    for name in list(nodes.processes):
        nodes.stop(name)
        counting.wait_for_progress()
        nodes.start(name)
        counting.wait_for_progress()


def disk_is_slow(nodes, counting, choose):
    leader = nodes.leader()
    nodes.disk(leader, "slow")
    counting.wait_for_progress()
    nodes.disk(leader, "good")


def disk_is_full(nodes, counting, choose):
    leader = nodes.leader()
    nodes.disk(leader, "failed")
    counting.wait_for_progress()
    nodes.kill(leader)
    nodes.start(leader)


FAULTS = (
    leader_is_cut_off,
    leader_cannot_send,
    leader_cannot_receive,
    one_link_fails,
    leader_is_paused,
    rolling_restart,
    disk_is_slow,
    disk_is_full,
)


@contextlib.contextmanager
def counted(directory):
    """Three nodes, and clients that increment a counter on them."""
    with Nodes(directory) as nodes:
        nodes.start("n1")
        with nodes.connect() as db:
            db.create_collection("counts", consistency="strong").put("c", {"n": 0})
        nodes.start("n2", "n1")
        nodes.start("n3", "n2")
        wait_for_three_voters(nodes)
        counting = Counting(nodes)
        try:
            yield nodes, counting
        finally:
            counting.end()


def check(nodes, counting):
    """Raise AssertionError unless each acknowledged increment was applied once, on all nodes."""
    counting.end()
    sure, unsure = len(counting.steps), sum(counting.unsure)
    found = set()
    for address in nodes.running():
        with velocity.connect(address, timeout=30) as db:
            found.add(db["counts"]["c"]["n"])
    summary = f"{sure} increments were acknowledged, {unsure} may have taken effect; the nodes have {found}"
    assert len(found) == 1 and sure <= found.pop() <= sure + unsure, summary
    assert counting.are_in_order(), "the increments are not in real-time order"
    return summary


def main():
    parser = argparse.ArgumentParser(description=__doc__)
    parser.add_argument("--seconds", type=float, default=600)
    parser.add_argument("--seed", type=int, default=1)
    options = parser.parse_args()
    end, choose = time.monotonic() + options.seconds, random.Random(options.seed)
    with tempfile.TemporaryDirectory() as directory, counted(directory) as (nodes, counting):
        assert not is_linearizable(stale_read(nodes)), "the checker missed an injected stale read"
        registers = Registers(nodes)
        number = 4
        try:
            while time.monotonic() < end:
                replace(nodes, counting, choose, number)
                choose.choice(FAULTS)(nodes, counting, choose)
                number += 1
                registers.turn = number
        finally:
            registers.end()
        print(f"{number - 4} nodes were killed, and as many other faults were injected")
        print(check(nodes, counting))
        assert is_linearizable(registers.seen), "not linearizable: see build/porcupine.html"
        print(f"{len(registers.seen)} reads, writes and swaps are linearizable")


if __name__ == "__main__":
    main()
