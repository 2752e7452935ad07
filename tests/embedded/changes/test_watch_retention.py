"""Only open change streams keep compaction from removing history."""

from __future__ import annotations

import velocity


def test_a_closed_stream_does_not_block_compaction(tmp_path):
    with velocity.open(tmp_path / "data", storage_mode="persistent") as db:
        users = db.create_collection("users")
        with users.watch() as stream:
            for n in range(100):
                users.put("ada", {"n": n})
            assert db.compact() == 0
        assert stream.closed and db.compact() > 0
