"""The index of idle executors, compared with the database's own matching."""

import random
from unittest.mock import patch

from support.colonyos.sites import COLONY, TYPE, spec
from velocity.colonyos import FunctionSpec, Process
from velocity.py.colonyos.processes.candidates import ANY_COUNTS, RESOURCE_MAX, candidates
from velocity.py.colonyos.scheduling.long_polls import Profile
from velocity.py.colonyos.server.waiting.matching import Demand, Matcher, Supply


def test_the_index_finds_an_executor_exactly_if_the_database_would(adapter):
    chance, processes = random.Random(1), adapter.db["processes"]
    for _ in range(60):
        conditions = {
            "executornames": chance.choice([[], [], ["*"], ["a"], ["a", "b"], ["*", "c"]]),
            "locationname": chance.choice(["", "", "North", "south"]),
            "cpu": f"{chance.randrange(5)}m",
            "mem": f"{chance.randrange(5)}K",
        }
        adapter.add_process(Process.create(FunctionSpec.read(spec(conditions=conditions), True)))
    demands = [Demand.of(each) for each in processes.find({})]
    matcher, runnable = Matcher(), {}
    for number in range(80):
        name, location = chance.choice("abc"), chance.choice(["", "north", "south"])
        cpu, memory = chance.randrange(5), 1000 * chance.randrange(5)
        matcher.add(number, Supply.of(Profile(COLONY, TYPE, name, location), cpu, memory))
        sizes = (cpu, memory, RESOURCE_MAX, *ANY_COUNTS)
        wanted = candidates(COLONY, TYPE, (None, name), location, *sizes)
        runnable[number] = {each.id for each in processes.find(wanted)}
        if len(runnable) > 6:
            gone = chance.choice(list(runnable))
            matcher.discard(gone)
            del runnable[gone]
        for demand in demands:
            able = [each for each, ids in runnable.items() if demand.id in ids]
            assert matcher.find(demand) in (able or [None])


def test_a_search_examines_few_of_many_executors():
    matcher = Matcher()
    for number in range(1000):
        profile = Profile(COLONY, TYPE, f"e{number}", f"l{number}")
        matcher.add(number, Supply.of(profile, number, number))
    anyone = (None, "")
    for key, cpu, memory, expected in [
        (anyone, 0, 0, 0),
        (("e900", ""), 0, 0, 900),
        ((None, "l900"), 0, 0, 900),
        (anyone, 900, 0, 900),
        (anyone, 0, 900, 900),
        (anyone, 0, 1000, None),
    ]:
        with patch.object(Supply, "meets", autospec=True, side_effect=Supply.meets) as meets:
            assert matcher.find(Demand("id", frozenset([key]), cpu, memory)) == expected
        assert meets.call_count <= 2
