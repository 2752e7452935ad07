"""memoize finds the results of equal arguments, whichever process stored them."""

import hashlib
import io
import os
import pickle
import subprocess
import sys

import pytest

import velocity
from support.processes.children import TESTS
from support.waiting import DEADLINE

PROGRAM = """
import dataclasses, sys, velocity

@dataclasses.dataclass(frozen=True)
class Box:
    content: object

class Tags(set):
    pass

words = ["red", "green", "blue", "black", "white", 0, 8, 16][:: int(sys.argv[2])]
frozen, tags, shared = frozenset(words), Tags(words), ["x"]
tags.owner = set(words)
arguments = [
    set(words), frozen, Tags(words), tags, [{"a": (frozen,)}], {frozen: 1}, Box(set(words)),
    {Box(frozen), frozen, frozenset(words[2:6])}, [shared, shared if sys.argv[2] == "1" else ["x"]],
]
with velocity.open(sys.argv[1]) as db:
    call = db.memoize(collection="results")(lambda *args, **kwargs: None)
    for each in arguments:
        call(each), call(named=each)
    print(call.cache_info().misses)
"""


def test_equal_arguments_in_processes_with_different_hash_seeds(tmp_path):
    def misses(seed, order):
        environment = {**os.environ, "PYTHONHASHSEED": seed, "PYTHONPATH": str(TESTS.parent)}
        return int(
            subprocess.check_output(
                [sys.executable, "-c", PROGRAM, tmp_path, order], env=environment, timeout=DEADLINE
            )
        )

    assert [misses("1", "1"), misses("2", "-1")] == [18, 0]


@pytest.mark.parametrize("argument", [[1, "two"], list(range(50_000))], ids=len)
def test_results_are_stored_under_the_digest_of_a_plain_pickle(argument):
    file = io.BytesIO()
    pickler = pickle.Pickler(file, 5)
    pickler.fast = True
    pickler.dump(((argument,), []))
    with velocity.open() as db:
        db.memoize(collection="results")(len)(argument)
        [id] = db["results"]
    assert id.partition(":")[2] == hashlib.blake2b(file.getvalue(), digest_size=32).hexdigest()


class Node:
    pass


def test_a_cycle_through_a_set_is_rejected():
    node = Node()
    node.neighbours = {node}
    with velocity.open() as db, pytest.raises(TypeError, match="key="):
        db.memoize(id)(node)
