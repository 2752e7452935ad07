"""An incremental backup is only based on a backup of the directory's own history."""

import shutil

import pytest

import velocity
from support.crash.files import flip, image
from support.processes.owner import Owner
from velocity import BackupError


def state(db):
    return {name: {d.id: d.fields for d in db[name].scan()} for name in db}


def write(db, ids, value):
    accounts = db.create_collection("accounts", if_not_exists=True)
    for n in ids:
        accounts.put(str(n), {"value": value})


def put_back(copy, directory):
    shutil.rmtree(directory)
    shutil.copytree(copy, directory)


def back_up_again(db, tmp_path):
    """Make a backup since "monday", check what the chain restores to, and return the report."""
    report = db.backup(tmp_path / "tuesday", since=tmp_path / "monday")
    velocity.restore([tmp_path / "monday", tmp_path / "tuesday"], tmp_path / "restored")
    with velocity.open(tmp_path / "restored") as restored:
        assert state(restored) == state(db)
    return report


@pytest.fixture
def data(tmp_path):
    with velocity.open(tmp_path / "data") as db:
        write(db, range(100), 0)
    return tmp_path / "data"


@pytest.mark.parametrize("then", ["nothing", "written", "compacted"])
@pytest.mark.parametrize("copied", ["closed", "live", "killed"])
def test_rollback_to_an_older_copy_forces_a_full_backup(data, tmp_path, copied, then):
    if copied == "killed":
        with Owner(data) as owner:
            owner.do("db['accounts'].put('0', {'value': 1})")
    image(data, tmp_path / "copy")
    with velocity.open(data) as db:
        if copied == "live":
            write(db, range(5), 1)
            image(data, tmp_path / "copy")
        write(db, range(50), -1)
        db.backup(tmp_path / "monday")
    put_back(tmp_path / "copy", data)
    with velocity.open(data) as db:
        if then != "nothing":
            write(db, range(40, 100), 7)
        if then == "compacted":
            db.compact()
    with velocity.open(data) as db:
        assert back_up_again(db, tmp_path).full
        write(db, [1], 8)
        assert db.backup(tmp_path / "wednesday", since=tmp_path / "tuesday").changes == 1


def test_power_loss_of_backed_up_writes_forces_a_full_backup(data, tmp_path):
    with Owner(data) as owner:
        owner.do("db['accounts'].put('0', {'value': 1}); db.flush()")
        image(data, tmp_path / "on disk")
        with velocity.open(data, read_only=True) as reader:
            owner.do("db['accounts'].put('lost', {'value': 1})")
            reader.refresh()
            reader.backup(tmp_path / "monday")
    put_back(tmp_path / "on disk", data)
    with velocity.open(data) as db:
        write(db, range(5), 7)
        assert back_up_again(db, tmp_path).full


@pytest.mark.parametrize("compacted", [False, True])
def test_chain_restores_after_an_older_copy_undoes_a_drop(data, tmp_path, compacted):
    with velocity.open(data) as db:
        db.backup(tmp_path / "sunday")
        db["accounts"].delete("0")
        db.flush()
        image(data, tmp_path / "copy")
        db.drop_collection("accounts")
        db.backup(tmp_path / "monday", since=tmp_path / "sunday")
    put_back(tmp_path / "copy", data)
    with velocity.open(data) as db:
        write(db, range(1, 50), 1)
        if compacted:
            db.compact()
        db.backup(tmp_path / "tuesday", since=tmp_path / "monday")
        velocity.restore(
            [tmp_path / day for day in ("sunday", "monday", "tuesday")], tmp_path / "new"
        )
        with velocity.open(tmp_path / "new") as restored:
            assert state(restored) == state(db)


@pytest.mark.slow
@pytest.mark.parametrize("handle", ["served", "read-only"])
@pytest.mark.parametrize("diverged", [False, True])
def test_other_handles_check_the_history(data, tmp_path, handle, diverged):
    image(data, tmp_path / "copy")

    def run(code, call):
        with Owner(data, share=True) as owner:
            owner.do(code)
            settings = {"share": True} if handle == "served" else {"read_only": True}
            with velocity.open(data, **settings) as db:
                return call(db)

    run("db['accounts'].put('0', {'value': 1})", lambda db: db.backup(tmp_path / "monday"))
    if diverged:
        put_back(tmp_path / "copy", data)
    code = "for id in '123': db['accounts'].put(id, {'value': 2})"
    assert run(code, lambda db: back_up_again(db, tmp_path)).full == diverged


def test_a_chain_continues_after_a_failover(data, tmp_path):
    with Owner(data, share=True) as owner, velocity.open(data, share=True) as db:
        write(db, range(5), 1)
        db.backup(tmp_path / "monday")
        write(db, range(5, 10), 1)
        owner.do("db.close()")
        write(db, range(10, 15), 1)
        report = back_up_again(db, tmp_path)
    assert (report.full, report.changes) == (False, 10)


def test_a_copy_made_after_the_backup_continues_the_chain(data, tmp_path):
    with velocity.open(data) as db:
        write(db, range(5), 1)
        db.backup(tmp_path / "monday")
        image(data, tmp_path / "copy")
        write(db, range(50), -1)
    put_back(tmp_path / "copy", data)
    with velocity.open(data) as db:
        write(db, range(3), 2)
        report = back_up_again(db, tmp_path)
    assert (report.full, report.changes) == (False, 3)


def test_field_names_lost_in_a_crash_do_not_break_the_chain(data, tmp_path):
    with velocity.open(data) as db:
        with pytest.raises(velocity.DuplicateKeyError):
            db["accounts"].insert("0", {"never stored": 1})
        db.backup(tmp_path / "monday")
        image(data, tmp_path / "crashed")
    with velocity.open(tmp_path / "crashed") as db:
        db["accounts"].put("1", {"another name": 1})
        assert not back_up_again(db, tmp_path).full


def test_corrupt_sessions_cost_one_full_backup(data, tmp_path):
    with velocity.open(data) as db:
        db.backup(tmp_path / "monday")
    flip(data / "SESSIONS", 20)
    with velocity.open(data) as db:
        assert back_up_again(db, tmp_path).full
    with velocity.open(data) as db:
        assert not db.backup(tmp_path / "wednesday", since=tmp_path / "tuesday").full


def test_the_error_for_another_database_includes_the_file(data, tmp_path):
    with velocity.open() as other:
        other.backup(tmp_path / "other.vdb")
    with (
        velocity.open(data) as db,
        pytest.raises(BackupError, match=r"other\.vdb: .*another database"),
    ):
        db.backup(tmp_path / "monday", since=tmp_path / "other.vdb")
