"""The third-party storage backend that wrote the store `storage-backend`."""

import json
from pathlib import Path

from velocity.backend import CatalogEntry, Record, StorageBackend


class FileBackend(StorageBackend):
    """Keeps everything in one JSON file, for one process."""

    def __init__(self, url, options):
        super().__init__(options)
        self.file, self.lock = Path(url.partition("://")[2]), self.write_lock()
        self.last, stored = json.loads(self.file.read_text()) if self.file.exists() else (0, [])
        self.entries = {
            number: CatalogEntry(name, number, level, bytes.fromhex(metadata), count)
            for name, number, level, metadata, count, _ in stored
        }
        self.records = {row[1]: row[5] for row in stored}

    def catalog(self):
        with self.lock:
            self.check_open()
            return list(self.entries.values())

    def add_entry(self, name, level, metadata):
        with self.lock:
            if self.catalog_entry(name):
                return False
            self.last += 1
            self.entries[self.last], self.records[self.last] = (
                CatalogEntry(name, self.last, level, metadata, 0),
                {},
            )
            return True

    def remove_entry(self, number):
        with self.lock:
            self.records.pop(number, None)
            return self.entries.pop(number, None) is not None

    def read_records(self, number, ids):
        with self.lock:
            records = self.records.get(number, {})
            return [
                Record.from_bytes(id, bytes.fromhex(records[id])) for id in ids if id in records
            ]

    def all_records(self, number):
        with self.lock:
            return self.read_records(number, list(self.records.get(number, ())))

    def scan_records(self, number, low, high, reverse, limit):
        with self.lock:
            ids = [
                id
                for id in self.records.get(number, ())
                if low <= id.encode() and (high is None or id.encode() < high)
            ]
            return self.read_records(number, sorted(ids, reverse=reverse)[:limit])

    def count_records(self, number, now):
        return sum(record.is_live(now) for record in self.all_records(number))

    def commit(self, changes):
        with self.lock:
            for change in changes:
                stamps = {
                    record.id: record.stamp
                    for record in self.read_records(change.number, change.stamps)
                }
                if not change.holds(self.entries.get(change.number), stamps):
                    return False
            for change in changes:
                self.records[change.number].update(
                    (record.id, record.to_bytes().hex()) for record in change.puts
                )
                for id in change.deletes:
                    del self.records[change.number][id]
                self.entries[change.number] = change.applied_to(self.entries[change.number])
            return True

    def purge(self, now):
        with self.lock:
            for number, records in self.records.items():
                for record in self.all_records(number):
                    if not record.is_live(now):
                        del records[record.id]

    def disconnect(self):
        with self.lock:
            stored = [
                [name, number, level, metadata.hex(), count, self.records[number]]
                for name, number, level, metadata, count in self.entries.values()
            ]
            self.file.write_text(json.dumps([self.last, stored]))
