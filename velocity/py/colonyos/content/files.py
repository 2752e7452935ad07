"""File metadata: the revisions of each file and the location of their content.

Files with the same colony, label and name are revisions of one file. The newest has the highest
`sequencenr`, which comes from one increasing counter for all colonies. Queries on labels are in
file_labels.py.
"""

from typing import Any

from velocity._core.document import Document
from velocity.py.colonyos.storage.documents import all_where, by_id, count_where, remove_where
from velocity.py.colonyos.storage.groups import last_of_groups
from velocity.py.colonyos.storage.records import StoredForm
from velocity.py.colonyos.storage.removals import (
    remove_matching,
)
from velocity.py.colonyos.storage.sequence import FILES, add_to_counter
from velocity.py.colonyos.storage.store import (
    Data,
    Store,
    check_text,
    check_texts,
    checked,
    id_or_new,
    insert_once,
    now,
)
from velocity.py.colonyos.types.content import File, FileData, Reference

_PROTOCOL = "s3"  # the only one
_STORED = StoredForm(File, "fileid", last=("ref", "sequencenr", "added"))


class Files(Store):
    """Revisions of files."""

    def add_file(self, file: File) -> None:
        """Add a file as the newest revision of its label and name.

        Args:
            file: The metadata. An empty `fileid` is replaced with a new id. `sequencenr` and
                `added` are ignored, because the database assigns them.

        Raises:
            DuplicateKeyError: If the id already exists.
        """
        data = self._data
        id, fields = file_document(file)
        fields["sequencenr"] = add_to_counter(data.security, FILES, 1)
        fields["added"] = now()
        insert_once(data.files, id, fields, f"a file with id {id!r}")
        file.fileid = id

    def get_file_by_id(self, colony_name: str, file_id: str) -> File | None:
        """Return the colony's file revision with this id, or None.

        Args:
            colony_name: The colony's name.
            file_id: The revision's id.
        """
        files = self._data.files
        check_text(colony_name, "colony_name")
        found = by_id(files, file_id)
        return _file(found) if found is not None and found["colonyname"] == colony_name else None

    def get_latest_file_by_name(self, colony_name: str, label: str, name: str) -> list[File]:
        """Return a list with the file's newest revision, or an empty list.

        Args:
            colony_name: The colony's name.
            label: The label.
            name: The file's name.
        """
        return _revisions(self._data, colony_name, label, name, 1)

    def get_file_by_name(self, colony_name: str, label: str, name: str) -> list[File]:
        """Return all revisions of a file, newest first.

        Args:
            colony_name: The colony's name.
            label: The label.
            name: The file's name.
        """
        return _revisions(self._data, colony_name, label, name, None)

    def get_files(self, colony_name: str) -> list[File]:
        """Return all file revisions of a colony, like `get_files_by_colony_name`.

        Args:
            colony_name: The colony's name.
        """
        return _added(self._data, colonyname=colony_name)

    def get_files_by_colony_name(self, colony_name: str) -> list[File]:
        """Return all file revisions of a colony.

        Args:
            colony_name: The colony's name.
        """
        return _added(self._data, colonyname=colony_name)

    def get_files_by_label(self, colony_name: str, label: str) -> list[File]:
        """Return all revisions with exactly this label.

        Args:
            colony_name: The colony's name.
            label: The label.
        """
        return _added(self._data, colonyname=colony_name, label=label)

    def get_files_by_name(self, colony_name: str, name: str) -> list[File]:
        """Return all revisions with this name, under any label.

        Args:
            colony_name: The colony's name.
            name: The file's name.
        """
        return _added(self._data, colonyname=colony_name, name=name)

    def get_filenames_by_label(self, colony_name: str, label: str) -> list[str]:
        """Return the distinct names of the files with exactly this label, sorted.

        Args:
            colony_name: The colony's name.
            label: The label.
        """
        return list(_newest(self._data, colony_name, label))

    def get_file_data_by_label(self, colony_name: str, label: str) -> list[FileData]:
        """Return the newest revision of each file with exactly this label, sorted by name.

        Args:
            colony_name: The colony's name.
            label: The label.
        """
        return [_file_data(each) for each in _newest(self._data, colony_name, label).values()]

    def count_files(self, colony_name: str) -> int:
        """Return the number of a colony's file revisions, like `count_files_by_colony_name`.

        Args:
            colony_name: The colony's name.
        """
        return count_where(self._data.files, {"colonyname": colony_name})

    def count_files_by_colony_name(self, colony_name: str) -> int:
        """Return the number of a colony's file revisions.

        Args:
            colony_name: The colony's name.
        """
        return count_where(self._data.files, {"colonyname": colony_name})

    def count_files_with_label(self, colony_name: str, label: str) -> int:
        """Return the number of revisions with exactly this label.

        Args:
            colony_name: The colony's name.
            label: The label.
        """
        return count_where(self._data.files, {"colonyname": colony_name, "label": label})

    def remove_file_by_id(self, colony_name: str, file_id: str) -> None:
        """Remove one revision of a file.

        Args:
            colony_name: The colony's name.
            file_id: The revision's id.
        """
        remove_where(self._data.files, {"_id": file_id, "colonyname": colony_name})

    def remove_file_by_name(self, colony_name: str, label: str, name: str) -> None:
        """Remove every revision of one file.

        Args:
            colony_name: The colony's name.
            label: The label.
            name: The file's name.
        """
        remove_matching(self, "files", colonyname=colony_name, label=label, name=name)

    def remove_files_by_colony_name(self, colony_name: str) -> None:
        """Remove every revision of every file of the colony.

        Args:
            colony_name: The colony's name.
        """
        remove_matching(self, "files", colonyname=colony_name)

    def remove_files_by_label(self, colony_name: str, label: str) -> None:
        """Remove all revisions with exactly this label.

        Args:
            colony_name: The colony's name.
            label: The label.
        """
        remove_matching(self, "files", colonyname=colony_name, label=label)

    def remove_files_by_name(self, colony_name: str, name: str) -> None:
        """Remove every revision of that name under any label.

        Args:
            colony_name: The colony's name.
            name: The file's name.
        """
        remove_matching(self, "files", colonyname=colony_name, name=name)


def file_document(file: File) -> tuple[str, dict[str, Any]]:
    """Return the id and the fields of a new document. Raises SchemaError."""
    checked(file, File, "file")
    id = id_or_new(file.fileid, "file.fileid")
    return id, _STORED.fields(file, ref=checked(file.ref, Reference, "file.ref").to_json())


def _revisions(data: Data, colony_name: str, label: str, name: str, most: int | None) -> list[File]:
    wanted = {"colonyname": colony_name, "label": label, "name": name}
    return [_file(each) for each in all_where(data.files, wanted, "-sequencenr", most)]


def _added(data: Data, **wanted: str) -> list[File]:
    return [_file(each) for each in all_where(data.files, wanted, "sequencenr")]


def _newest(data: Data, colony_name: str, label: str) -> dict[str, Document]:
    """The newest revision by name, sorted."""
    wanted = {"colonyname": colony_name, "label": label}
    check_texts(**wanted)
    return last_of_groups(data.files, wanted, "name", "sequencenr")


def _file(document: Document) -> File:
    return _STORED.record(document, fileid=document.id, ref=_reference(document))


def _file_data(document: Document) -> FileData:
    return FileData(
        name=document["name"],
        checksum=document["checksum"],
        size=document["size"],
        s3filename=_reference(document).s3object.object,
    )


def _reference(document: Document) -> Reference:
    reference = Reference.from_json(document["ref"])
    reference.protocol = _PROTOCOL
    return reference
