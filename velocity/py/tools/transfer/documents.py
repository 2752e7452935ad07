"""Converts the values of files to documents with ids."""

from collections.abc import Mapping
from typing import Any, Protocol

from velocity._core.errors import VelocityError
from velocity.py.language.id_field import ID
from velocity.py.tools.formats.column_names import RECORD
from velocity.py.tools.formats.csv.reader import Delimited, Run
from velocity.py.tools.formats.errors import CorruptInputError, InputError
from velocity.py.tools.formats.notes import Remedy
from velocity.py.tools.formats.options import ReadOptions, named_option
from velocity.py.tools.formats.readers import TABLES, Source
from velocity.py.tools.formats.spelling import option
from velocity.py.tools.transfer.cleaning import cleaned
from velocity.py.tools.transfer.destination import Destination
from velocity.py.tools.transfer.generated_ids import IdGenerator
from velocity.py.tools.transfer.ids import IdFields, field_list
from velocity.py.tools.transfer.names import Nesting, renamed
from velocity.py.tools.transfer.plan import Plan
from velocity.py.tools.transfer.record_wrappers import RecordWrappers
from velocity.py.tools.transfer.records import expiry_of, fields_of
from velocity.py.tools.transfer.retyping import Retyping
from velocity.py.tools.transfer.schema_lines import (
    create_collection,
    is_native_line,
    is_schema_line,
    only_names_collection,
)
from velocity.py.tools.transfer.settings import Settings
from velocity.py.tools.transfer.storing import FATAL
from velocity.py.tools.transfer.summary import InputDocument, InputPosition
from velocity.py.tools.transfer.target import Target
from velocity.py.wire.values import encoded

RECORD_KEYS = {"collection", "id", "fields", "expires", "version", "created", "modified"}

_placeholder = "(generated id {})".format  # until its batch is complete


class Model(Protocol):
    """The type of a typed collection.

    Attributes:
        types: The column types that its fields require.
    """

    types: Mapping[str, str]

    def stored(self, id: str, fields: dict[str, Any], is_row: bool) -> dict[str, Any]:
        """Return a document as `put` would store it. Raises SchemaError if it is invalid.

        `is_row` means that it is from a table, in which an absent field is null.
        """


class Documents:
    """Passes the documents of files to their destination."""

    def __init__(
        self,
        settings: Settings,
        target: Target,
        plan: Plan,
        destination: Destination,
        model: Model | None,
        generator: IdGenerator | None,
    ) -> None:
        self._settings, self._target, self._plan = settings, target, plan
        self._destination, self._model, self._generator = destination, model, generator
        self._is_plain, self._name = settings.is_plain, settings.collection or ""
        self._collection: str | None = None  # the first collection that a record names
        self._position = InputPosition(0, "", 0, 0)  # of the last value
        names = [settings.rename.get(name, name).lower() for name in settings.id_fields]
        self._has_ids_in_id_field = names == [ID]
        self._unused_option = _option_for_plain_documents(settings)
        self._nesting = Nesting(settings.nest)
        self._record_wrappers = RecordWrappers(target)

    def add_all(self, source: Source, options: ReadOptions, prefix: str) -> None:
        """Add the values of a file. Its positions are shown with `prefix`."""
        values = source.values
        self._position = InputPosition(self._position.number, prefix + source.unit, 0, 0)
        self._wrappers, self._destination.summary.unit = source.wrappers, source.unit
        self._is_table = source.format in TABLES
        self._ids = IdFields(self._settings.id_fields)
        # Delimited text is converted while it is read.
        self._retyping = Retyping(
            ReadOptions() if isinstance(values, Delimited) else options, source.format == "xlsx"
        )
        for each in values.runs() if isinstance(values, Delimited) else values:
            if isinstance(each, Run):
                self._add_run(each)
            else:
                self._add(*each)
        self._plan.dated |= (values if isinstance(values, Delimited) else self._retyping).dated
        self._plan.advised |= {note.column for note in source.notes if isinstance(note, Remedy)}
        if isinstance(values, Delimited):
            self._plan.inferred.update(values.names)
            self._plan.check_notations(values.notations(), prefix)

    def notes(self) -> list[str]:
        return self._nesting.notes() + self._record_wrappers.notes

    def _add(self, line: int, value: Any) -> None:
        number, unit, last, nth = self._position
        self._position = position = InputPosition(
            number + 1, unit, line, nth + 1 if line == last else 1
        )
        if number < self._settings.skip and not isinstance(value, CorruptInputError):
            self._skip(value)
            return
        try:
            if not self._is_plain and is_schema_line(value):
                self._define(value)
                return
            document = self._document(position, value)
            if self._model:
                if self._generator:  # the model may store the id, or derive fields from it
                    [document] = self._generator.assigned([document])
                document = document._replace(
                    fields=self._model.stored(document.id, document.fields, self._is_table)
                )
            size = len(encoded({"fields": document.fields}))
        except FATAL:
            raise
        except (InputError, VelocityError, RecursionError) as error:
            if not self._is_plain and is_native_line(value):
                # Without this line, the decimals of the records would be stored as objects.
                raise InputError(f"{position}: {error}") from None
            deep = isinstance(error, RecursionError)
            self._destination.reject(position, InputError("nested too deeply") if deep else error)
        else:
            self._destination.add([document], size)

    def _skip(self, value: Any) -> None:
        """An interrupted import may not have created a collection that a skipped line announced."""
        if not self._is_plain and is_schema_line(value) and isinstance(value["collection"], str):
            self._record_wrappers.follow(value)
            if self._settings.collection is None and only_names_collection(value):
                self._destination.expect(value["collection"])

    def _define(self, line: dict[str, Any]) -> None:
        name, shard = self._collection_for(line["collection"]), self._target.shard
        self._record_wrappers.follow(line)
        if "indexes" in line:
            self._destination.described.add(name)
        if only_names_collection(line):
            self._destination.expect(name)
        else:
            self._destination.define(name, lambda db: create_collection(db, name, line, shard))

    def _add_run(self, run: Run) -> None:
        """Add the rows of a table at once, unless one may require more than storing it."""
        settings, first = self._settings, self._position.number + 1
        numbers = range(first, first + len(run.lines))
        is_changed = settings.clean or settings.nest or settings.rename or self._model
        is_simple = self._is_plain and first > settings.skip and not is_changed
        is_simple &= self._has_ids_in_id_field or ID not in run.columns
        ids = None
        if is_simple and not any(name.startswith("$") for name in run.columns):
            ids = (
                list(map(_placeholder, numbers))
                if settings.auto_id
                else self._ids.of_columns(run.columns)
            )
        if ids is None or not self._plan.accepts(run.columns):
            for line, document in zip(run.lines, run.documents):
                self._add(line, document)
            return
        positions = InputPosition.of_rows(numbers, self._position.unit, run.lines)
        self._position = positions[-1]
        self._nesting.applied(run.columns)  # only records the dotted names
        documents = InputDocument.of_rows(positions, self._name, ids, run.documents)
        self._destination.add(documents, run.size // len(documents) + 1)

    def _document(self, position: InputPosition, value: Any) -> InputDocument:
        if isinstance(value, InputError):
            raise value
        if not isinstance(value, dict):
            raise InputError(f"a document must be an object, got {type(value).__name__}")
        if not self._is_plain:
            return self._record(position, value)
        fields = self._plan.finished(self._retyping.applied(fields_of(value, self._wrappers)))
        fields = cleaned(fields) if self._settings.clean else fields
        auto_id = self._settings.auto_id
        id = _placeholder(position.number) if auto_id else self._ids.of_document(value, fields)
        fields = self._nesting.applied(renamed(fields, self._settings.rename))
        if ID in fields and not self._has_ids_in_id_field and fields[ID] != id:
            if RECORD not in fields:  # a job has its id in its record
                raise InputError(
                    f"the field {ID!r} must be the document's id, got {fields[ID]!r:.80}. Use "
                    f"{option('id_field', ID)}, or {named_option('rename', ID, 'source_id')}"
                )
        return InputDocument(position, self._name, id, fields, 0)

    def _record(self, position: InputPosition, value: dict[str, Any]) -> InputDocument:
        id, plain = value.get("id"), value.get("fields")
        if not isinstance(id, str) or not isinstance(plain, dict):
            names = f" with one of {field_list(value)}," if value else ""
            raise InputError(
                f"no id field given. Use {option('id_field')}{names} or {option('auto_id', True)}"
            )
        if not RECORD_KEYS.issuperset(value):
            extra = next(name for name in value if name not in RECORD_KEYS)
            raise InputError(
                f"unexpected key {extra!r} in an export record. "
                f"Use {option('id_field', 'id')} to import the entire object as a document"
            )
        if self._unused_option:
            raise InputError(f"{self._unused_option} has no effect on export records. Omit it")
        collection = self._collection_for(value.get("collection"))
        expiry = expiry_of(value.get("expires"))
        wrappers = self._record_wrappers.of(value.get("collection"), collection)
        return InputDocument(position, collection, id, fields_of(plain, wrappers), expiry)

    def _collection_for(self, named: Any) -> str:
        """Return the target collection of a record that names the collection `named`, or None."""
        if named is not None and not isinstance(named, str):
            raise InputError(f"collection must be a string, got {named!r:.80}")
        requested = self._settings.collection
        if requested is None:
            if named is None:
                raise InputError(f"the record has no collection. Use {option('collection')}")
            return named
        self._collection = self._collection or named
        if named and named != self._collection:
            raise InputError(
                f"collection {requested!r} would mix documents of {self._collection!r} and "
                f"{named!r}. Export them separately, or run 'velocity import' without --collection"
            )
        return requested


def _option_for_plain_documents(settings: Settings) -> str:
    """Return the first option that was given and does not apply to export records, or ""."""
    reading = settings.reading
    given = {
        "null": reading.nulls, "types": reading.types, "date_format": reading.date_formats,
        "timezone": reading.timezone, "nest": settings.nest, "rename": settings.rename,
        "clean": settings.clean,
    }  # fmt: skip
    return next((option(name) for name, value in given.items() if value), "")
