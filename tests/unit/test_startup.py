"""What a short program imports. Each further module delays every start."""

import pkgutil
import subprocess
import sys
from importlib import import_module

import pytest

import velocity
from support.waiting import DEADLINE
from velocity.py.language import aggregate, expressions
from velocity.py.language.aggregate import registry as stage_registry
from velocity.py.language.expressions import registry as operator_registry

FIRST_USE = """
import sys, typing, contextlib, enum, math, re, threading, weakref
typing.ForwardRef("int")  # typing imports its own parser at the first use
before = set(sys.modules)
import velocity
with velocity.open(*sys.argv[1:]) as db:
    users = db.create_collection("users", if_not_exists=True)
    users.put("a", {})
    users["a"]
print(*set(sys.modules) - before)
"""
STANDARD = {"__future__", "_datetime", "atexit", "datetime", "errno", "importlib"}
DEFERRED = (
    "velocity.py.api.reads",
    "velocity.py.api.transactions.transaction",
    "velocity.py.api.writes.filtered_writes",
    "velocity.py.backup",
    "velocity.py.config.access",
    "velocity.py.config.cluster",
    "velocity.py.embedded.planner",
    "velocity.py.embedded.search",
    "velocity.py.language.expressions",
    "velocity.py.language.operators",
    "velocity.py.records.index_info",
    "velocity.py.records.results",
    "velocity.py.schema",
    "velocity.py.server",
    "velocity.py.wire",
)


def output_of(program, *arguments):
    command = [sys.executable, "-c", program, *arguments]
    return subprocess.check_output(command, text=True, timeout=DEADLINE)


@pytest.mark.parametrize("on_disk", [False, True])
def test_put_and_get_import_only_what_they_need(tmp_path, on_disk):
    modules = output_of(FIRST_USE, *[str(tmp_path)] * on_disk).split()
    assert "velocity._core.engine" in modules
    assert [name for name in modules if name.startswith(DEFERRED)] == []
    packages = {name.partition(".")[0] for name in modules if "cython" not in name}
    assert packages - STANDARD == {"velocity"}


def test_put_and_get_do_not_import_slow_standard_modules(tmp_path):
    program = f"import sys; started = set(sys.modules){FIRST_USE}print(*set(sys.modules) - started)"
    for _ in ("create", "reopen"):
        modules = output_of(program, str(tmp_path)).split()
        assert {"dataclasses", "inspect", "logging"}.isdisjoint(modules)


LATE_LOGGING = """
import sys, velocity
sys.stderr = sys.stdout
users = velocity.open(slow_query=0).create_collection("users")
users.count({"not imported": 1})
import logging
users.count({"not configured": 1})
logging.basicConfig(format="%(name)s %(levelname)s %(module)s")
users.count({"configured": 1})
"""


def test_logging_can_be_imported_and_configured_later():
    assert output_of(LATE_LOGGING) == "velocity WARNING call_stats\n"


STEPS = """
import sys, typing, copy, dataclasses, inspect, logging, math
for step in sys.argv[2:]:
    before = set(sys.modules)
    exec(step)
    print(*(name for name in set(sys.modules) - before if "cython" not in name))
"""
GROUP = "{'$group': {'_id': '$n', 'sum': {'$sum': {'$add': ['$n', 1]}}}}"
MODULES_MAX = {
    "import velocity": 18,
    "velocity.open": 42,
    "jobs = velocity.open(sys.argv[1], storage_mode='persistent')['jobs']; jobs['a']": 23,
    "jobs.find_one({'n': 1}).id": 8,
    f"jobs.aggregate([{{'$match': {{'n': 1}}}}, {GROUP}])": 51,
}


def test_each_first_call_imports_few_modules(tmp_path):
    with velocity.open(tmp_path, storage_mode="persistent") as db:
        db.create_collection("jobs").put("a", {"n": 1})
        db["jobs"].create_index("n")
    lines = output_of(STEPS, str(tmp_path), *MODULES_MAX).splitlines()
    for line, (step, most) in zip(lines, MODULES_MAX.items(), strict=True):
        assert len(line.split()) <= most, (step, sorted(line.split()))
    assert {"json", "random", "uuid", "zoneinfo"}.isdisjoint(" ".join(lines).split())


def test_every_family_of_operators_and_stages_is_loaded_on_use():
    def families(package, registered):
        for module in pkgutil.iter_modules(package.__path__):
            import_module(f"{package.__name__}.{module.name}")
        return {each.family for each in registered.values()}

    assert set(operator_registry._FAMILIES) == families(expressions, operator_registry.OPERATORS)
    assert set(stage_registry._FAMILIES) == families(aggregate, stage_registry.STAGES)


def test_public_names_are_listed_before_their_first_use():
    assert set(velocity.__all__) <= set(output_of("import velocity; print(*dir(velocity))").split())


def test_values_are_converted_while_another_thread_imports_numpy(monkeypatch):
    monkeypatch.setitem(sys.modules, "numpy", type(sys)("numpy"))
    with velocity.open(default=sorted) as db:
        db.create_collection("jobs").put("a", {"tags": {2, 1}})
        assert db["jobs"]["a"]["tags"] == [1, 2]
