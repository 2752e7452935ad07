"""velocity colonyos import, against a real PostgreSQL server."""

import json
import os
import signal
import subprocess
import sys
from collections import Counter
from contextlib import ExitStack, contextmanager
from dataclasses import replace
from datetime import timedelta

import pytest

import velocity
from support.cluster.clusters import Cluster
from support.colonyos.site_objects import COLONY, QUEUE, WORKER, at, drain, process, site, stored
from support.processes.programs import Program
from support.waiting import DEADLINE, eventually
from velocity import colonyos as c
from velocity.py.backup.restore import is_unfinished
from velocity.py.colonyos.admin.loading import BATCH
from velocity.py.colonyos.storage.collections import SITE_LEVELS
from velocity.py.tools.cli import main

pytestmark = pytest.mark.slow

SECRET = "sesame"


def adapter_on(database):
    return c.ColonyOSAdapter(database, consistency=SITE_LEVELS)


@pytest.fixture
def target(tmp_path):
    return tmp_path / "n1"


@pytest.fixture
def run(postgres, target, capsys):
    """A function that imports the site, and returns the exit code, stdout and stderr."""

    def run(*options, url=None):
        code = main(["colonyos", "import", url or postgres.url(), "-d", str(target), *options])
        return code, *capsys.readouterr()

    return run


@pytest.fixture
def imported(run, target):
    """A function that imports the site, and returns an adapter on the result and the warnings."""

    def imported(*options):
        code, out, err = run("--json", *options)
        assert code == 0, err
        warnings = json.loads(out)["warnings"]
        assert all(f"warning: {each}\n" in err for each in warnings)
        return stack.enter_context(adapter_on(velocity.Config(target))), warnings

    with ExitStack() as stack:
        yield imported


def test_a_site_is_imported_as_it_was(postgres, imported):
    postgres.execute(
        "ALTER DATABASE site SET TimeZone = 'America/Caracas'",
        "ALTER DATABASE site SET DateStyle = 'German'",
        "ALTER DATABASE site SET client_encoding = 'LATIN1'",
        "UPDATE prod_processes SET retries = retries WHERE process_id IN ('tie-1', 'lowly')",
    )
    adapter, warnings = imported()
    assert (stored(adapter), adapter.get_server_id(), warnings) == (site(), "server-id", [])
    assert drain(adapter) == QUEUE
    adapter.add_file(c.File("later", COLONY))
    assert adapter.get_file_by_id(COLONY, "later").sequencenr == 51
    adapter.apply_retention_policy(86_400)
    assert adapter.count_logs(COLONY) == 0


def test_progress_and_counts_are_shown(run, target):
    code, out, err = run()
    assert code == 0
    assert "processes: 0 of 14\nprocesses: 14 of 14\nattributes: 0 of 3\n" in err
    lines = [" ".join(each.split()) for each in out.splitlines()]
    states = ["waiting 8", "running 2", "success 2", "failed 1", "cancelled 1"]
    assert lines[6:12] == ["processes 14", *states]
    assert lines[-1] == f"imported the site to {target}. All counts match PostgreSQL"


def test_json_has_the_counts(run, target):
    report = json.loads(run("--json")[1])
    kinds = Counter(map(type, site()))
    assert sorted(report.pop("counts").values()) == sorted([*kinds.values(), 3])  # attributes
    assert report == {
        "data_dir": str(target),
        "processes": {"waiting": 8, "running": 2, "success": 2, "failed": 1, "cancelled": 1},
        "server_id": "server-id",
        "warnings": [],
    }


def test_nulls_and_unusual_values(postgres, imported):
    postgres.execute(
        "INSERT INTO prod_processes (process_id, target_colony_name, initiator_id, initiator_name) "
        "VALUES ('bare', 'c', '', '')",
        "UPDATE prod_processes SET start_time = '0001-01-01 00:00:00+01', memory = 1000000000, "
        "end_time = '0001-01-01 00:00:28Z', wait_deadline = '-infinity', "
        "exec_deadline = 'infinity', target_executor_names = '{*}' WHERE process_id = 'urgent'",
    )
    adapter, _ = imported()
    empty = process("", 0).spec.conditions
    spec = c.FunctionSpec(conditions=replace(empty, colonyname="c", executortype=""))
    assert adapter.get_process_by_id("bare") == c.Process("bare", spec=spec)
    urgent = adapter.get_process_by_id("urgent")
    assert {urgent.starttime, urgent.endtime, urgent.waitdeadline} == {c.ZERO_TIME}
    assert urgent.execdeadline.year == 9999
    for memory, first in ((10**9 - 1, "retried"), (10**9, "urgent")):
        found = adapter.select_and_assign(COLONY, "id", "name", "cli", "", memory=memory)
        assert found.processid == first


def test_history_is_read_in_the_zone_of_the_server(imported):
    adapter, _ = imported("--time-zone", "Asia/Tokyo")
    [latest] = adapter.get_blueprint_history("blueprint", 1)
    assert latest.timestamp == at(4) - timedelta(hours=9)


def test_logs_in_chunks_are_read_in_order(postgres, imported):
    """TimescaleDB stores the rows of a hypertable in tables that inherit from it."""
    count = 2 * BATCH + 1
    postgres.execute(
        "CREATE SCHEMA chunks",
        "CREATE TABLE chunks.one () INHERITS (prod_logs)",
        "INSERT INTO chunks.one SELECT 'p', 'c', 'e', 1, n, to_timestamp(n) "
        f"FROM generate_series({count}, 1, -1) n",
    )
    lines = imported()[0].get_logs_by_process_id("p", 2 * count)
    assert [int(each.message) for each in lines] == list(range(1, count + 1))


def test_tables_of_an_earlier_version_are_imported_with_warnings(postgres, imported):
    postgres.execute(
        "ALTER TABLE prod_processes DROP channels, DROP location_name",
        "ALTER TABLE prod_executors RENAME hardware TO hwmodel",
        "ALTER TABLE prod_blueprints RENAME TO prod_resources",
        "DROP TABLE prod_locations, prod_server",
    )
    adapter, warnings = imported()
    assert warnings == [
        "prod_executors lacks columns, which are imported as empty: hardware",
        "prod_executors has unknown columns, which are not imported: hwmodel",
        "prod_processes lacks columns, which are imported as empty: location_name, channels",
        "prod_resources is an unknown table, which is not imported",
        "the site has no server id, so the server sets one when it starts",
    ]
    assert drain(adapter) == QUEUE


def test_other_tables_are_rejected(postgres, run, target):
    assert "has no table test_colonies. Check" in run("--table-prefix", "TEST_")[2]
    assert "time zone must be a name such as" in run("--time-zone", "Atlantis")[2]
    postgres.execute("ALTER TABLE prod_crons RENAME colony_name TO c", "DROP TABLE prod_files")
    code, out, err = run()
    assert (code, out, target.exists()) == (2, "", False)
    assert "lacks column prod_crons.colony_name, table prod_files. " in err


def test_each_invalid_row_is_named(postgres, run, target):
    changes = {
        "lowly": ("args = '[1'", "invalid JSON for args"),
        "done": ("kwargs = '[]'", "kwargs must be"),
        "failed": ("state = 9", "process.state must be between 0 and 4, got 9"),
        "retried": ("memory = -1024", "memory must be 0 or a positive multiple"),
        "parent": ("gpucount = 'many'", "gpucount must be an integer, got 'many'"),
        "child": ("parents = '{NULL}'", "parents[0] must be"),
        "urgent": ("label = repeat('x', 2000)", "index 'listing_label' of collection 'processes'"),
    }
    postgres.execute(
        *(
            f"UPDATE prod_processes SET {c[0]} WHERE process_id = '{id}'"
            for id, c in changes.items()
        ),
        "UPDATE prod_users SET name = 'ada' WHERE user_id = 'ada-id'",
        "INSERT INTO prod_generators SELECT 'twin', colony_name, name, '', 1, 1, NULL, NULL, '', '' "
        "FROM prod_generators",
    )
    target.mkdir()
    code, out, err = run()
    assert (code, out, os.listdir(target)) == (1, "", [])
    lines = [each.partition(": ")[2] for each in err.splitlines() if each.startswith("velocity")]
    starts = [
        "prod_users: name 'ada': name must begin with",
        *(f"prod_processes: process_id '{id}': {each[1]}" for id, each in changes.items()),
        "prod_generators: generator_id 'twin': ",
        "nothing was imported: some rows are invalid. Correct or delete them",
    ]
    assert [line[: len(start)] for line, start in zip(lines, starts, strict=True)] == starts


def test_the_list_of_invalid_rows_is_bounded(postgres, run):
    postgres.execute(
        "INSERT INTO prod_users SELECT n, '', 'c', '', '' FROM generate_series(1, 99) n"
    )
    code, _, err = run()
    assert (code, err.count("prod_users: ")) == (1, 20) and "(the first 20 are listed)" in err


def test_two_server_ids_are_rejected(postgres, run):
    postgres.execute("INSERT INTO prod_server VALUES ('second')")
    code, _, err = run()
    assert code == 1 and "must have one server id, got 2" in err and "'second'" in err


def test_different_counts_fail_the_import(postgres, target):
    from velocity.py.colonyos.importing.site import SiteError, import_site
    from velocity.py.colonyos.importing.source import open_source

    def lose_a_process(kind, done, total):
        if kind == "logs":
            [work] = target.iterdir()
            with velocity.open(work, storage_mode="hybrid") as db:
                db["processes"].delete("failed")

    with open_source(postgres.url(), "prod_", "UTC") as source, pytest.raises(SiteError) as raised:
        import_site(source, str(target), False, lose_a_process)
    assert raised.value.problems == [
        "processes: 14 in PostgreSQL, 13 imported",
        "failed processes: 1 in PostgreSQL, 0 imported",
    ]
    assert not target.exists()


def test_a_directory_with_data_is_rejected(run, target):
    with velocity.open(target) as db:
        db.create_collection("own").put("id", {})
        assert run()[0] == 2
    code, _, err = run()
    assert code == 2 and "is not empty" in err
    with velocity.open(target) as db:
        assert db.list_collections() == ["own"]


def test_a_running_server_is_detected(postgres, run, imported, target):
    with postgres.connect(application_name="") as server:
        server.execute("SELECT * FROM PROD_CRONS")
        code, _, err = run()
        assert (code, target.exists()) == (2, False) and "Stop it, or pass --live" in err
        [warning] = imported("--live")[1]
        assert warning.startswith("other clients are connected")


def test_a_role_that_can_only_read_is_enough(postgres, run):
    postgres.execute("CREATE ROLE reader LOGIN")
    code, _, err = run(url=postgres.url("reader"))
    assert code == 2 and "PostgreSQL: permission denied for table prod_" in err
    postgres.execute("GRANT pg_read_all_data TO reader")
    with postgres.connect(application_name=""):
        code, _, err = run(url=postgres.url("reader"))
    assert code == 0 and "warning: other clients are connected" in err


def test_the_password_is_never_printed(postgres, run):
    absent = postgres.url(f"postgres:{SECRET}") + "-absent"
    passwords = [f"{SECRET}%zz", f"x@{SECRET}", f"{SECRET}/x", f"x?{SECRET}", f"{SECRET}%ff"]
    for url in (
        absent,
        absent.replace("postgresql", "postgress"),
        f"{postgres.url()}?password=x&{SECRET}",
        f"host={postgres.sockets} password={SECRET} mistake",
        *(postgres.url(f"postgres:{each}") for each in passwords),
    ):
        code, out, err = run(url=url)
        assert code == 2 and SECRET not in out + err and len(err.splitlines()) == 1, url
    code, out, err = run("--json", url=postgres.url(f"postgres:{SECRET}"))
    assert code == 0 and SECRET not in out + err


@contextmanager
def paused_import(postgres, target):
    """Yield an import that has stored the colonies and waits for a lock, and the lock's holder."""
    command = [sys.executable, "-m", "velocity", "colonyos", "import", postgres.url(), "-d", target]
    with postgres.connect() as holder:
        holder.execute("BEGIN")
        holder.execute("ALTER SEQUENCE prod_file_seq OWNER TO pg_monitor")  # it is read last
        with Program(command, stdout=subprocess.PIPE, stderr=subprocess.PIPE, text=True) as program:
            waiting = "SELECT pid FROM pg_locks WHERE NOT granted"
            [(pid,)] = eventually(lambda: holder.execute(waiting).fetchall(), every=0.05)
            yield program, holder, pid


def test_an_import_that_was_killed_leaves_no_database(postgres, imported, target, capsys):
    with paused_import(postgres, target) as (program, _, _):
        program.kill()
    assert is_unfinished(str(target))
    assert main(["collections", "-d", str(target)]) == 2
    assert "database not found" in capsys.readouterr().err
    serve = [sys.executable, "-m", "velocity", "colonyos", "serve", "-d", target, "--port", "0"]
    with Program(serve, stderr=subprocess.PIPE, text=True) as server:
        assert server.wait(DEADLINE) == 2 and "holds an unfinished import" in server.stderr.read()
    assert stored(imported()[0]) == site() and not is_unfinished(str(target))


@pytest.mark.parametrize("number", [signal.SIGINT, signal.SIGTERM])
def test_an_interrupted_import_leaves_nothing(postgres, target, number):
    with paused_import(postgres, target) as (program, _, _):
        program.send_signal(number)
        assert (program.wait(DEADLINE), target.exists()) == (128 + number, False)


def test_a_lost_connection_leaves_nothing(postgres, target):
    with paused_import(postgres, target) as (program, holder, pid):
        holder.execute("SELECT pg_terminate_backend(%s)", [pid])
        assert (program.wait(DEADLINE), target.exists()) == (2, False)
        assert program.stderr.read().splitlines()[-1].startswith("velocity colonyos: PostgreSQL: ")


def test_the_import_reads_one_snapshot(postgres, target):
    from velocity.py.colonyos.importing.site import import_site
    from velocity.py.colonyos.importing.source import open_source

    def write(kind, done, total):
        if kind == "colonies":
            postgres.execute("UPDATE prod_processes SET retries = 9", "DELETE FROM prod_logs")

    with open_source(postgres.url(), "prod_", "UTC") as source:
        import_site(source, str(target), False, write)
    with adapter_on(velocity.Config(target)) as adapter:
        assert stored(adapter) == site()


def test_an_imported_directory_starts_a_cluster(run, tmp_path):
    assert run()[0] == 0
    with Cluster(tmp_path, 1, timeout=600) as cluster:
        cluster.join("n2", "n1")
        third = cluster.join("n3", "n1")
        assert third["logs"].consistency == "strong"
        adapter = adapter_on(third)
        assert stored(adapter) == site()
        adapter.add_process(process("later", 0))
        adapter.add_log("done", COLONY, WORKER, 2**62, "third")
        second = adapter_on(cluster.nodes["n2"])
        assert drain(second) == [*QUEUE, "later"]
        assert second.get_logs_by_process_id("done", 9)[-1].message == "third"
