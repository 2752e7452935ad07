"""The backup chains of earlier releases can be restored and continued."""

import pytest

import velocity
from support.releases.archives import each_store
from support.releases.databases import QUEUE_CHECKS, ExpectedDatabase
from support.releases.legacy import check_native_values

pytestmark = pytest.mark.slow


@each_store("backups")
def test_each_prefix_of_the_chain_is_restored(archive, tmp_path):
    chain = []
    for backup in archive.manifest["backups"]:
        chain.append(archive.path / backup["file"])
        assert velocity.verify(chain[-1]).ok
        restored = tmp_path / f"restored {len(chain)}"
        count = velocity.restore(chain, restored)
        if backup.keys().isdisjoint(QUEUE_CHECKS):  # a manifest omits the documents of queues
            assert count == sum(len(each["documents"]) for each in backup["collections"].values())
        ExpectedDatabase(backup).check_directory(restored)


@each_store("backups")
def test_an_incremental_backup_continues_the_chain(archive, tmp_path):
    backups = archive.manifest["backups"]
    chain = [archive.path / backup["file"] for backup in backups]
    expected = ExpectedDatabase(backups[-1])
    with velocity.open(archive.path / "database", storage_mode=backups[-1]["mode"]) as db:
        expected.check_and_write(db)
        assert not db.backup(tmp_path / "new.vdb", since=chain[-1]).full
    velocity.restore([*chain, tmp_path / "new.vdb"], tmp_path / "restored")
    with velocity.open(tmp_path / "restored") as db:
        expected.check_contents(db)
        check_native_values(db)
