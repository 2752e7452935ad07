"""Every method has a growth case."""

import inspect

import velocity
from support.growth.cases import CASES
from velocity.py.api.methods import METHODS

CLASSES = velocity.Transaction, velocity.Queue, velocity.Job, velocity.Lock


def method_of(case_name):
    return case_name.partition(" ")[0]


def test_every_method_has_a_case():
    others = {
        f"{kind.__name__}.{name}"
        for kind in CLASSES
        for name, member in inspect.getmembers(kind)
        if not name.startswith("_") and (callable(member) or isinstance(member, property))
    }
    assert set(map(method_of, CASES)) == METHODS.keys() | others


def test_every_case_calls_its_method():
    def names_in(code):
        nested = [names_in(each) for each in code.co_consts if inspect.iscode(each)]
        return {*code.co_names, *code.co_consts}.union(*nested)

    for name, case in CASES.items():
        method = method_of(name).rpartition(".")[2]
        assert method in names_in(inspect.unwrap(case.call).__code__), name
