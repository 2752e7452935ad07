"""The ColonyOS demo prints the expected output, and its counts match the stored data."""

import re
import subprocess
import sys
from pathlib import Path

from examples import colonyos_demo
from support.waiting import DEADLINE
from velocity import Config
from velocity.py.colonyos import SUCCESS, ColonyOSAdapter

ROOT = Path(__file__).parents[2]

SHOWN = """\
colony: Colony(colonyid='ID', name='demo')
waiting: 'wait', priority 1, python
executor: 'worker'
assigned: state 1 (RUNNING), to this executor: True
second assignment rejected: process 'ID' is already assigned to executor 'ID'
finished: state 2 (SUCCESS)
waiting processes: 4
successful processes: 1
colonies: 1, processes: 5, executors: 1
"""


def test_it_runs_as_a_script():
    command = [sys.executable, "examples/colonyos_demo.py"]
    done = subprocess.run(command, cwd=ROOT, capture_output=True, text=True, timeout=DEADLINE)
    assert done.returncode == 0, done.stderr
    assert re.sub("[0-9a-f]{64}", "ID", done.stdout) == SHOWN


def test_stored_data_after_the_demo():
    with ColonyOSAdapter(Config(storage_mode="memory-only", cache_size=100)) as db:
        colonyos_demo.demo(db)
        assert db.count_colonies() == db.count_executors() == 1
        assert db.count_waiting_processes() == len(db.find_all_waiting_processes()) == 4
        (done,) = db.find_successful_processes("demo", "python", "", "", 10)
        assert done.state == SUCCESS and done.spec.funcname == "work" and done.spec.priority == 1
        assert done.assignedexecutorid == db.get_executor_by_name("demo", "worker").executorid
