"""Full-text search of a collection, through tantivy (the extra `search`).

The first search makes an index. Before each search the index reads the change feed and adds what
was acknowledged since the last one. It holds words; documents come from the collection. Any thread
may search, but in one collection one at a time.
"""

from __future__ import annotations

import errno
from collections.abc import Iterable, Mapping
from typing import TYPE_CHECKING, Any

from velocity._core.document import Document
from velocity._core.engine import ChangeReader
from velocity._core.errors import (
    ConfigError,
    HistoryLostError,
    QueryError,
    StorageError,
    VelocityError,
)
from velocity._core.foreign import plain
from velocity.py.embedded.metadata import read_metadata
from velocity.py.embedded.search.files import IndexFiles, field_texts
from velocity.py.embedded.search.follower import FollowedFiles
from velocity.py.embedded.search.highlight import highlight
from velocity.py.embedded.search.query import Marks, QueryBuilder, chosen_fields
from velocity.py.records.search_hit import SearchHit
from velocity.py.runtime.extras import missing_extra
from velocity.py.runtime.interrupts import reraise_interrupt
from velocity.py.runtime.threads import native_lock

if TYPE_CHECKING:
    from velocity.py.embedded.collection import Collection

HEAP = 32 << 20  # bytes the index's writer gathers before it makes a segment of them
TOKEN_MAX = 255  # bytes; longer words are not indexed
PAGE = 64  # hits looked up at first
FOLLOW = 1000  # documents that an index is built of between two looks at what has changed
TOKENIZER = "words"

Fields = str | Iterable[str] | Mapping[str, float]


class SearchIndex:
    """The index of one collection's full-text fields."""

    def __init__(self, collection: Collection, fields: list[str], data_dir: str | None) -> None:
        self._tantivy = _tantivy()
        self._collection = collection
        self.fields = fields
        self._names = {name: f"f{number}" for number, name in enumerate(fields)}
        self._lock = native_lock()  # a signal handler may close the database
        builder = self._tantivy.SchemaBuilder()
        builder.add_text_field("id", stored=True, tokenizer_name="raw", index_option="basic")
        for name in self._names.values():
            builder.add_text_field(name, tokenizer_name=TOKENIZER)
        self._schema = builder.build()
        filters = self._tantivy.Filter
        self._analyzer = (
            self._tantivy.TextAnalyzerBuilder(self._tantivy.Tokenizer.simple())
            .filter(filters.remove_long(TOKEN_MAX + 1))  # so many are too many
            .filter(filters.lowercase())
            .filter(filters.ascii_fold())
            .build()
        )
        self._files = IndexFiles(data_dir, collection._number) if data_dir else None
        self._followed: FollowedFiles | None = None  # in use, of the process that owns the database
        self._index: Any = None
        self._writer: Any = None
        self._reader: ChangeReader | None = None
        self._searching = False
        self._dirty = False  # something was handed on and not committed
        self._noted = False  # STATE says how far the index goes
        self._sequence = 0  # up to which it is committed

    def search(self, text: str, fields: Fields | None, limit: int) -> list[SearchHit]:
        boosts = chosen_fields(fields, self.fields)
        builder = QueryBuilder(
            self._tantivy, self._schema, self._analyzer.analyze, self._names, boosts
        )
        query = builder.build(text)
        with self._lock:
            if self._searching:  # a signal handler or finalizer of the thread that is
                return SearchIndex(self._collection, self.fields, None).search(text, fields, limit)
            try:
                self._searching = True
                found = self._repaired(query, limit)
            finally:
                self._searching = False
        return [
            SearchHit(document, score, self._highlights(document, builder.marks))
            for document, score in found
        ]

    def close(self) -> None:
        """Note the state of the files and close them."""
        with self._lock:
            reader, writer = self._reader, self._writer
            self._index = self._writer = self._reader = self._followed = None
            if reader is None or self._files is None:
                return
            writer.wait_merging_threads()
            if self._noted:
                self._files.store(self.fields, self._sequence)

    # --- all below require the lock

    def _repaired(self, query: Any, limit: int) -> list[tuple[Document, float]]:
        """Search. If the index's files are damaged, make the index anew and search again."""
        try:
            self._update()
            return self._find(query, limit)
        except BaseException as error:
            self._collection._check_usable()
            if not _is_tantivys(error):
                if not isinstance(error, VelocityError):  # an interrupt: what was read is lost
                    self._index = self._writer = self._reader = None
                raise
        try:
            self._build()
            return self._find(query, limit)
        except BaseException as error:
            self._index = self._writer = self._reader = None
            if not _is_tantivys(error):
                raise
            text = f"the search index of collection {self._collection.name!r}: {error}"
            raise StorageError(errno.EIO, text) from error

    def _find(self, query: Any, limit: int) -> list[tuple[Document, float]]:
        """The documents of the best hits; what has gone since the index was updated is left
        out."""
        searcher = self._index.searcher()
        found: list[tuple[Document, float]] = []
        offset = 0
        while len(found) < limit:
            size = min(max(PAGE, offset), limit - len(found))
            try:
                hits = searcher.search(query, limit=size, count=False, offset=offset).hits
            except ValueError as error:
                if "max expansions" not in str(error):
                    raise
                raise QueryError(
                    "search: more than 16,384 words begin as the phrase ends: write more of it"
                ) from None
            ids = [searcher.doc(address).get_first("id") for _, address in hits]
            for document, (score, _) in zip(self._collection.get_many(ids), hits):
                if document is not None:
                    found.append((document, score))
            if len(hits) < size:
                break
            offset += size
        return found

    def _update(self) -> None:
        """Add what was written since the last update."""
        if self._reader is None:
            self._open()
        try:
            self._follow()
        except HistoryLostError:
            self._build()
            return
        if self._dirty:
            self._commit()

    def _open(self) -> None:
        """Open the index on disk, or make one."""
        engine: Any = self._collection._engine.root
        if self._files is None and engine.config.read_only:
            self._followed = FollowedFiles(engine, self._collection._number)
        files = self._files or self._followed
        sequence = files.load(self.fields) if files else None
        if files is None or sequence is None:
            self._build()
            return
        try:
            reader = ChangeReader(self._collection, sequence)
        except HistoryLostError:
            self._build()
            return
        self._start(str(files.path))
        self._reader, self._sequence, self._noted = reader, sequence, self._files is not None

    def _start(self, path: str | None) -> None:
        self._index = self._writer = None  # tantivy lets go of its lock
        self._index = self._tantivy.Index(self._schema, path)
        self._index.register_tokenizer(TOKENIZER, self._analyzer)
        self._writer = self._index.writer(HEAP, 1)
        self._dirty = False

    def _build(self) -> None:
        """Make the index anew from the documents that are there."""
        self._index = self._writer = self._reader = self._followed = None
        if self._files:
            alive = {each._number for each in self._collection._siblings()}
            self._files.remove_others(alive)
            try:
                self._files.clear()
            except FileNotFoundError:  # the data directory was removed: memory must do
                self._files = None
        reader = ChangeReader(self._collection)  # before the documents are read
        self._start(str(self._files.path) if self._files else None)
        self._reader = reader
        try:
            for number, document in enumerate(self._collection.scan()):
                self._put(document.id, document)
                if number % FOLLOW == FOLLOW - 1:  # before what changes meanwhile is lost
                    self._follow()
            self._follow()
            self._commit()
        except BaseException:
            self._reader = None  # it is not whole
            raise

    def _follow(self) -> None:
        """Pass on what has changed until now. Others may go on writing for ever."""
        assert self._reader is not None
        until = ChangeReader(self._collection).sequence
        while self._reader.sequence < until and self._reader.read():
            self._dirty = True
            last = {id: document for _, id, document, *_ in self._reader}
            for id, document in last.items():
                self._put(id, document)

    def _put(self, id: str, document: Document | None) -> None:
        """Replace what the index has of this id."""
        self._writer.delete_documents_by_term("id", id)
        if document is not None:
            self._add(document)

    def _add(self, document: Document) -> None:
        entry = self._tantivy.Document()
        entry.add_text("id", document.id)
        for name, at in self._names.items():
            for text in field_texts(document.get(name)):
                entry.add_text(at, text)
        self._writer.add_document(entry)

    def _commit(self) -> None:
        """Make the changes searchable. Note how far the index goes when the log is on disk that
        far."""
        assert self._reader is not None
        self._sequence = self._reader.sequence
        self._noted = False
        if self._files is not None:
            try:
                self._collection._engine.flush()
                self._noted = True
            except StorageError:
                self._files.forget()  # of what power loss may take nothing must be left in here
        self._writer.commit()
        self._index.reload()
        self._dirty = False
        if self._files is not None and self._noted:
            self._files.store(self.fields, self._sequence)

    # --- without the lock

    def _highlights(self, document: Document, marks: Mapping[str, Marks]) -> dict[str, str]:
        highlights = {}
        for name, mark in marks.items():
            shown = (
                highlight(text, mark.fits, self._analyzer.analyze)
                for text in field_texts(document.get(name))
            )
            first = next(filter(None, shown), None)
            if first is not None:
                highlights[name] = first
        return highlights


def search(collection: Collection, text: str, fields: Fields | None, limit: Any) -> list[SearchHit]:
    """Collection.search."""
    limit = plain(limit)
    if isinstance(limit, bool) or not isinstance(limit, int) or limit < 0:
        raise QueryError(f"limit: wants a whole number, 0 or more, not {limit!r}")
    if isinstance(text, str) and not text.isascii():
        try:
            text.encode()
        except UnicodeEncodeError:
            raise QueryError("the text is not valid Unicode: it has a lone surrogate") from None
    return _index_of(collection).search(text, fields, limit)


def _index_of(collection: Collection) -> SearchIndex:
    declared = _fulltext_fields(collection)
    if not declared:
        raise QueryError(
            f"collection {collection.name!r} has no field declared with fulltext=True; declare one "
            "in its schema"
        )
    engine: Any = collection._engine.root  # all handles search the same
    with engine.searches_lock:
        index: SearchIndex | None = engine.searches.get(collection._number)
        if index is None or index.fields != declared:
            if index is not None:
                index.close()
            own = type(collection)(engine, collection.name)
            index = SearchIndex(own, declared, engine.data_dir and engine.directory)
            engine.searches[collection._number] = index
        return index


def _fulltext_fields(collection: Collection) -> list[str]:
    schema = read_metadata(collection).get("schema") or {}
    return [name for name, field in schema.get("fields", {}).items() if field.get("fulltext")]


def close_indexes(engine: Any) -> None:
    """Close the indexes of an engine, before it closes."""
    with engine.searches_lock:
        for index in engine.searches.values():
            index.close()
        engine.searches.clear()


def close_lost(engine: Any, numbers: set[int]) -> None:
    """Close the indexes of collections that another process has dropped: of all but these."""
    with engine.searches_lock:
        for number in engine.searches.keys() - numbers:
            engine.searches.pop(number).close()


def drop_index(engine: Any, number: int) -> None:
    """Remove the index of a dropped collection."""
    engine = engine.root
    with engine.searches_lock:
        index = engine.searches.pop(number, None)
        if index is not None:
            index.close()
    if engine.data_dir is not None:
        IndexFiles(engine.directory, number).remove()


def _tantivy() -> Any:
    try:
        import tantivy
    except ImportError:
        raise ConfigError(missing_extra("full-text search", "tantivy", "search")) from None
    return tantivy


def _is_tantivys(error: BaseException) -> bool:
    """Whether an error means that the index's files are damaged. tantivy raises these errors, also
    as panics, which are no Exception. Our own errors do not count."""
    if isinstance(error, OSError):
        reraise_interrupt(error)
    if type(error).__module__.startswith("velocity"):
        return False
    return isinstance(error, (ValueError, OSError)) or type(error).__name__ == "PanicException"
