"""The Raft snapshots that a node is sending and receiving, and the files that they leave."""

import os
import shutil
from contextlib import suppress
from glob import escape as glob_escape
from glob import glob

from velocity._core.errors import UnavailableError
from velocity.py.cluster.raft.members import APPLIED
from velocity.py.cluster.state.eventual import EventualDatabase
from velocity.py.cluster.state.last_write_wins import Merger
from velocity.py.cluster.state.replica import Replica
from velocity.py.cluster.state.snapshot_source import SnapshotSource
from velocity.py.cluster.state.snapshot_stream import StreamSink, write_stream
from velocity.py.runtime.files import retry_interrupted


def remove_leftovers(data_dir: str) -> None:
    """Delete the files and directories of interrupted transfers, also those of older releases."""
    for path in glob(os.path.join(glob_escape(data_dir), "eventual.[sc]*")):
        with suppress(FileNotFoundError):
            retry_interrupted(os.unlink, path)
    for name in ("eventual.new", "replicated.new"):
        shutil.rmtree(os.path.join(data_dir, name), ignore_errors=True)


class Snapshots:
    """Creates the sources and sinks of a node."""

    def __init__(self, data_dir: str, replica: Replica, eventual: EventualDatabase) -> None:
        self._data_dir, self._replica, self._eventual = data_dir, replica, eventual
        self._sources: list[SnapshotSource] = []
        self._sinks: list[StreamSink] = []  # the last may be receiving; the others await `close`
        self._follows_feed = False  # for the next stream
        self._lacks_space = False  # the disk has filled while a snapshot was being received

    def source(self) -> SnapshotSource:
        source = SnapshotSource(self._stream, self._eventual.flush)
        self._sources = [*(each for each in self._sources if each.thread.is_alive()), source]
        return source

    def _stream(self, out: SnapshotSource) -> None:
        # The receiver continues from the older position. Both parts store every configuration, so
        # its log never has older members than its replica.
        merged = self._eventual.own[APPLIED]
        out.at = min(self._replica.applied, (merged["index"], merged["term"]))
        follows_feed, self._follows_feed = self._follows_feed, False
        if not write_stream(out, self._replica.engine, self._eventual, follows_feed):
            self._follows_feed = not follows_feed  # which retains no old versions on the disk
            raise UnavailableError("too much was written during its transfer", "not-applied")

    def sink(self, merger: Merger) -> StreamSink:
        sink = StreamSink(self._replica, merger, self._lacks_space)
        self._sinks.append(sink)
        return sink

    def close_sink(self, sink: StreamSink) -> None:
        sink.close()
        self._sinks.remove(sink)
        self._lacks_space = False

    def on_disk_full(self) -> None:
        """End all transfers. Raft must have stopped."""
        self._lacks_space = self._lacks_space or bool(self._sinks)
        self.close()

    def close(self) -> None:
        """End all transfers, and delete their files. Raft must have stopped."""
        for source in self._sources:
            source.close()
            source.thread.join()
        while self._sinks:
            self._sinks.pop().close()
        remove_leftovers(self._data_dir)
