"""Nodes of a cluster are killed and replaced, stand still and are cut off while clients count.

`make replacing`, see docs/internals/testing.md. Each acknowledged step must count once, in the order in which
they were made, and at the end all nodes must have the same count. Porcupine judges what other clients
have seen (registers.py).
"""

from __future__ import annotations

import argparse
import contextlib
import random
import tempfile
import time

import velocity
from support.cluster.clients import Counting
from support.cluster.nodes import Nodes
from support.cluster.registers import Registers, judge, stale_read
from support.waiting import attempts, eventually


def all_seats_are_taken(nodes):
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
    counting.go_on()
    if choose.random() < 0.4:
        nodes.start(victim)
    else:
        remove(nodes, victim)
        nodes.start(f"n{number}", choose.choice(sorted(nodes.processes)))
    all_seats_are_taken(nodes)


def leader_is_cut_off(nodes, counting, choose):
    nodes.links.isolate(nodes.leader())
    counting.go_on()
    nodes.links.heal()


def leader_is_not_heard(nodes, counting, choose):
    leader = nodes.leader()
    nodes.links.cut(*((leader, other) for other in nodes.processes if other != leader))
    counting.go_on()
    nodes.links.heal()


def leader_does_not_hear(nodes, counting, choose):
    leader = nodes.leader()
    nodes.links.cut(*((other, leader) for other in nodes.processes if other != leader))
    counting.go_on()
    nodes.links.heal()


def one_link_fails(nodes, counting, choose):
    nodes.links.cut(tuple(choose.sample(sorted(nodes.processes), 2)))
    counting.go_on()
    nodes.links.heal()


def leader_stands_still(nodes, counting, choose):
    leader = nodes.leader()
    nodes.pause(leader)
    counting.go_on()
    nodes.go_on(leader)


def all_start_again(nodes, counting, choose):
    for name in list(nodes.processes):
        nodes.stop(name)
        counting.go_on()
        nodes.start(name)
        counting.go_on()


def disk_is_slow(nodes, counting, choose):
    leader = nodes.leader()
    nodes.disk(leader, "slow")
    counting.go_on()
    nodes.disk(leader, "good")


def disk_is_full(nodes, counting, choose):
    leader = nodes.leader()
    nodes.disk(leader, "full")
    counting.go_on()
    nodes.kill(leader)
    nodes.start(leader)


FAULTS = (
    leader_is_cut_off,
    leader_is_not_heard,
    leader_does_not_hear,
    one_link_fails,
    leader_stands_still,
    all_start_again,
    disk_is_slow,
    disk_is_full,
)


@contextlib.contextmanager
def counted(directory):
    """Three nodes, and clients that count on them."""
    with Nodes(directory) as nodes:
        nodes.start("n1")
        with nodes.connect() as db:
            db.create_collection("counts", consistency="strong").put("c", {"n": 0})
        nodes.start("n2", "n1")
        nodes.start("n3", "n2")
        all_seats_are_taken(nodes)
        counting = Counting(nodes)
        try:
            yield nodes, counting
        finally:
            counting.end()


def check(nodes, counting):
    """Raise AssertionError unless each acknowledged step has counted once, on all nodes."""
    counting.end()
    sure, unsure = len(counting.steps), sum(counting.unsure)
    found = set()
    for address in nodes.running():
        with velocity.connect(address, timeout=30) as db:
            found.add(db["counts"]["c"]["n"])
    said = f"{sure} steps were acknowledged, {unsure} may have taken effect; the nodes have {found}"
    assert len(found) == 1 and sure <= found.pop() <= sure + unsure, said
    assert counting.are_in_order(), "a step came before one that had ended when it began"
    return said


def main():
    parser = argparse.ArgumentParser(description=__doc__)
    parser.add_argument("--seconds", type=float, default=600)
    parser.add_argument("--seed", type=int, default=1)
    options = parser.parse_args()
    end, choose = time.monotonic() + options.seconds, random.Random(options.seed)
    with tempfile.TemporaryDirectory() as directory, counted(directory) as (nodes, counting):
        assert not judge(stale_read(nodes)), "a planted stale read was not found"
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
        print(f"{number - 4} nodes were killed, and as often something else failed")
        print(check(nodes, counting))
        assert judge(registers.seen), "build/porcupine.html shows what is not linearizable"
        print(f"{len(registers.seen)} reads, writes and swaps are linearizable")


if __name__ == "__main__":
    main()
