/* column_rows.c: see column_rows.h. */
#include "query/column_rows.h"

#include "base/pressure.h"
#include "db/block.h"
#include "db/wake.h"
#include "eval/row_ids.h"
#include "keydir/read.h"
#include "scan/memory_scan.h"

#define RING_MIN 64u               /* minimum size of a collection's ring of changed tags */
#define RING_SHARE 8               /* otherwise one slot per this many documents */
#define RING_SLICE 8192u           /* tags copied per acquisition of commit_lock */
#define NO_TAG UINT32_MAX
#define PREFETCH_GROUP 16u         /* changed documents that are prefetched together */

/* A set of tags: an array, and a hash table for lookups. */
typedef struct {
    uint32_t *tags, *slots;    /* owned */
    size_t count;
    uint32_t mask;             /* of the slots, which hold a tag or NO_TAG */
} tag_set;

VEL_INLINE bool has_tag(const tag_set *s, uint32_t tag, uint32_t *at) {
    for (*at = tag & s->mask; s->slots[*at] != NO_TAG; *at = (*at + 1) & s->mask)
        if (s->slots[*at] == tag) return true;
    return false;
}

/* --- rows ------------------------------------------------------------------------------------- */

static bool is_cached_field(const cached_column *column) {
    return column->populated && column->path != COLUMN_PATH_IDS;
}

/* Returns NULL unless the ids are cached. */
static cached_column *cached_ids(column_cache *x) {
    cached_column *column = cached_column_find(x, COLUMN_PATH_IDS);
    return column && column->populated ? column : NULL;
}

static vel_status set_id(cached_column *column, size_t row, const uint8_t *record) {
    column->types[row] = COLUMN_STRING;
    column->values[row] = (int64_t)column->ids.size;
    column->id_count++;
    return row_ids_add(&column->ids, row, record);
}

static vel_status set_cell(cached_column *column, size_t row, const uint8_t *value,
                           const uint8_t *end) {
    value_parts parts = parts_read(value);
    column->types[row] = column_type(&parts, &column->values[row]);
    if (vel_likely(column->types[row] & COLUMN_FIXED) && *value != TAG_TIME_TZ) return VEL_OK;
    uint32_t code = 0;
    vel_status status = codes_add(&column->codes, value, (size_t)(end - value), &code);
    column->types[row] = COLUMN_OTHER;
    column->values[row] = code;
    return status;
}

/* Fill a cell from the top-level field at the start of the column's path. Returns VEL_E_TOO_LARGE
 * if the column is uncacheable. */
static vel_status set_below(cached_column *column, size_t row, const vel_field *field) {
    const uint8_t *value = field->value, *end = field->next;
    for (column_path rest = column->path; value && (rest >>= COLUMN_PATH_BITS);) {
        value_parts parts = parts_read(value);
        if (parts.kind == KIND_LIST) return VEL_E_TOO_LARGE;
        if (parts.kind != KIND_OBJECT) return VEL_OK;
        value = body_find(parts.data, parts.size, column_path_first(rest), &end);
    }
    return value ? set_cell(column, row, value, end) : VEL_OK;
}

/* Fill a row from a document's record. */
static vel_status set_row(column_cache *x, size_t row, const uint8_t *record) {
    const uint8_t *body = record_id(record) + record_id_size(record);
    vel_status status = VEL_OK;
    vel_fields it;
    vel_field field;
    uint32_t left = 0;
    for (uint32_t i = 0; i < x->count; i++) {
        if (!is_cached_field(&x->columns[i])) continue;
        x->columns[i].types[row] = 0;
        x->columns[i].values[row] = 0;
        left++;
    }
    if (fields_begin(&it, body, record_size(record) - (size_t)(body - record))) return VEL_OK;
    while (left && !status && fields_next(&it, &field) == VEL_OK) {
        if (!(x->mask >> field.number % 64 & 1) || !field.number) continue;
        for (uint32_t i = 0; i < x->count && !status; i++) {
            cached_column *column = &x->columns[i];
            if (!column->populated || column_path_first(column->path) != field.number) continue;
            left--;
            status = set_below(column, row, &field);
            if (status != VEL_E_TOO_LARGE) continue;
            column->uncacheable = true;
            cached_column_clear(column);
            status = VEL_OK;
        }
    }
    return status;
}

/* Returns VEL_BUSY if the columns are full: they cannot grow while the caller is pinned. */
static vel_status add_row(column_cache *x, uint32_t tag, const uint8_t *record) {
    if (x->rows == x->capacity) return VEL_BUSY;
    cached_column *ids = cached_ids(x);
    vel_status status = set_row(x, x->rows, record);
    if (!status && ids) status = set_id(ids, x->rows, record);
    if (!status) x->tags[x->rows++] = tag;
    return status;
}

static void move_row(column_cache *x, size_t from, size_t to) {
    x->tags[to] = x->tags[from];
    for (uint32_t i = 0; i < x->count; i++) {
        cached_column *column = &x->columns[i];
        if (!column->populated) continue;
        column->types[to] = column->types[from];
        column->values[to] = column->values[from];
    }
}

/* --- id order --------------------------------------------------------------------------------- */

/* Merge two lists of rows in id order. `order` has the first, and space for the second. */
static void merge_rows(const cached_column *ids, uint32_t *order, size_t count,
                       const uint32_t *added, size_t added_count) {
    while (added_count) {
        uint32_t row = added[--added_count];
        size_t low = 0;
        for (size_t high = count; low < high;) {
            size_t middle = (low + high) / 2, offset = (size_t)ids->values[order[middle]];
            if (row_ids_compare(&ids->ids, offset, (size_t)ids->values[row]) < 0) low = middle + 1;
            else high = middle;
        }
        memmove(order + low + added_count + 1, order + low, (count - low) * sizeof *order);
        order[low + added_count] = row;
        count = low;
    }
}

/* Replace the items of an array with those at the positions `order`. */
VEL_INLINE void gather(void *array, size_t size, const uint32_t *order, size_t count,
                       uint8_t *spare) {
    for (size_t i = 0; i < count; i++)
        memcpy(spare + i * size, (const uint8_t *)array + order[i] * size, size);
    memcpy(array, spare, count * size);
}

static vel_status gather_rows(column_cache *x, const uint32_t *order, size_t count) {
    uint8_t *spare = malloc((count + 1) * sizeof(int64_t));
    if (!spare) return VEL_E_NOMEM;
    gather(x->tags, sizeof *x->tags, order, count, spare);
    for (uint32_t i = 0; i < x->count; i++) {
        cached_column *column = &x->columns[i];
        if (!column->populated) continue;
        gather(column->types, sizeof *column->types, order, count, spare);
        gather(column->values, sizeof *column->values, order, count, spare);
    }
    x->rows = count;
    free(spare);
    return VEL_OK;
}

/* Sort the rows from `first_added` on into the earlier ones, which are in id order, and remove
 * those of the earlier ones that have a tag of the set. Requires: the ids are cached. */
static vel_status sort_rows(column_cache *x, size_t first_added, const tag_set *removed) {
    const cached_column *ids = cached_ids(x);
    size_t kept = 0, added_count = x->rows - first_added;
    size_t offset = added_count ? (size_t)ids->values[first_added] : 0;
    size_t size = (x->rows + added_count + 1) * sizeof(uint32_t);
    if (!pressure_admits(0, size + added_count * ROW_IDS_SORT_BYTES + x->rows * sizeof(int64_t)))
        return VEL_E_MEMORY_LIMIT;
    uint32_t *order = malloc(size), at;
    if (!order) return VEL_E_NOMEM;
    uint32_t *added = order + x->rows;
    for (size_t row = 0; row < first_added; row++)
        if (!has_tag(removed, x->tags[row], &at)) order[kept++] = (uint32_t)row;
    vel_status status = row_ids_sort(&ids->ids, offset, added_count, added);
    if (!status) merge_rows(ids, order, kept, added, added_count);
    if (!status) status = gather_rows(x, order, kept + added_count);
    free(order);
    return status;
}

/* --- all documents ---------------------------------------------------------------------------- */

static vel_status add_document(void *context, vel_engine *e, const uint8_t *record) {
    uint64_t hash = engine_hash(e, record_id(record), record_id_size(record));
    return add_row(context, (uint32_t)table_tag(hash), record);
}

/* Install a new ring, in which writers record the tags that they change from now on. */
static vel_status track_changes(vel_engine *e, vel_collection *c) {
    uint64_t count = RING_MIN;
    while (count < collection_count(c) / RING_SHARE) count *= 2;
    uint32_t *tags = malloc(count * sizeof *tags);
    if (!tags) return VEL_E_NOMEM;
    commit_lock_take(&e->commit_lock);
    uint32_t *old = c->changed_tags;
    c->changed_tags = tags;
    c->changed_mask = count - 1;
    c->columns->changes = c->columns->tracked_from = c->change_count;
    commit_lock_release(&e->commit_lock);
    free(old);
    return VEL_OK;
}

/* The dictionaries exceed the memory budget. Stop caching the largest, or every request would fill
 * and discard it again. */
static void reject_largest(column_cache *x) {
    cached_column *largest = x->columns;
    for (uint32_t i = 1; i < x->count; i++)
        if (cached_column_text(&x->columns[i]) > cached_column_text(largest))
            largest = &x->columns[i];
    if (cached_column_text(largest)) largest->uncacheable = true;
}

vel_status column_rows_fill(vel_engine *e, vel_collection *c) {
    column_cache *x = c->columns;
    vel_error error;
    vel_walk walk = {.keeps_expired = true};
    size_t count = collection_count(c);
    x->mask = 0;
    for (uint32_t i = 0; i < x->count; i++) {
        codes_free(&x->columns[i].codes);
        x->columns[i].ids.size = x->columns[i].id_count = 0;
        if (is_cached_field(&x->columns[i])) x->mask |= (uint64_t)1 << x->columns[i].path % 64;
    }
    x->rows = 0;
    vel_status status = track_changes(e, c);
    if (!status) status = column_cache_reserve(e, c, count + count / SPARE_SHARE);
    while (!status && !walk.done)
        status = memory_visit_next(e, c, &walk, add_document, x, &error);
    walk_close(&walk);
    commit_lock_take(&e->commit_lock);
    x->changes_end = c->change_count;
    commit_lock_release(&e->commit_lock);
    bool any = false;
    for (uint32_t i = 0; i < x->count; i++) any |= is_cached_field(&x->columns[i]);
    if (!status && !any) status = VEL_NOT_FOUND;
    /* Charge for the distinct values, whose size is now known. */
    if (!status && (status = column_cache_reserve(e, c, x->capacity))) reject_largest(x);
    if (!status && cached_ids(x)) status = sort_rows(x, 0, NULL);
    background_wake_flusher(e);  /* the flusher frees idle columns */
    return status;
}

/* --- documents that were changed -------------------------------------------------------------- */

/* Collect the tags of the changes [from, end). Returns VEL_END if the ring lacks some. */
static vel_status take_changes(vel_engine *e, vel_collection *c, uint64_t from, uint64_t end,
                               tag_set *s) {
    uint64_t ring_size = c->changed_mask + 1;
    bool intact = from >= c->columns->tracked_from && end - from <= ring_size;
    if (intact && !(s->tags = malloc((end - from + 1) * sizeof *s->tags))) return VEL_E_NOMEM;
    while (intact && from < end) {
        commit_lock_take(&e->commit_lock);
        intact = c->change_count - from <= ring_size;
        for (uint64_t i = 0; intact && i < RING_SLICE && from < end; i++)
            s->tags[s->count++] = c->changed_tags[from++ & c->changed_mask];
        commit_lock_release(&e->commit_lock);
    }
    if (!intact) return VEL_END;
    uint32_t size = 64, at;
    size_t taken = s->count;
    while (size < 4 * taken) size *= 2;
    if (!(s->slots = malloc(size * sizeof *s->slots))) return VEL_E_NOMEM;
    memset(s->slots, 0xFF, size * sizeof *s->slots);
    s->mask = size - 1;
    s->count = 0;
    for (size_t i = 0; i < taken; i++)
        if (!has_tag(s, s->tags[i], &at)) s->tags[s->count++] = s->slots[at] = s->tags[i];
    return VEL_OK;
}

/* Remove the rows of all documents with these tags. */
static void remove_rows(column_cache *x, const tag_set *s) {
    uint32_t at;
    for (size_t row = 0; row < x->rows; row++)
        while (vel_unlikely(has_tag(s, x->tags[row], &at))) {
            if (row == --x->rows) return;
            move_row(x, x->rows, row);
        }
}

/* Prefetch some documents, so that their cache misses overlap. */
static void prefetch_documents(const vel_engine *e, const vel_collection *c, const uint32_t *tags,
                               size_t count) {
    epoch_slot *slot = epoch_pin_take();
    if (engine_readable(e, c)) count = 0;
    for (size_t i = 0; i < count; i++) table_prefetch(&c->table, table_hash(tags[i]));
    for (size_t i = 0; i < count; i++) {
        table_probe probe;
        uint32_t position;
        table_probe_begin(&c->table, table_hash(tags[i]), &probe);
        vel_ref ref = table_probe_next(&probe, &position);
        if (ref) __builtin_prefetch(block_record(e, slab_at(&e->slab, ref)));
    }
    epoch_pin_give(slot);
}

static vel_status read_changed(vel_engine *e, vel_view *view, const tag_set *s) {
    vel_collection *c = view->c;
    vel_error error;
    vel_status status = VEL_OK;
    for (size_t i = 0; i < s->count && !status; i++) {
        if (i % PREFETCH_GROUP == 0)
            prefetch_documents(e, c, s->tags + i,
                               s->count - i < PREFETCH_GROUP ? s->count - i : PREFETCH_GROUP);
        status = view_visit_tag(view, s->tags[i], add_document, c->columns, &error);
    }
    return status;
}

/* Replace the rows of all documents with these tags. Returns VEL_END if most of the cached ids are
 * those of removed rows, whose memory only a fill reclaims. */
static vel_status replace_rows(vel_engine *e, vel_view *view, const tag_set *s) {
    column_cache *x = view->c->columns;
    const cached_column *ids = cached_ids(x);
    if (!ids) {
        remove_rows(x, s);
        return read_changed(e, view, s);
    }
    if (ids->id_count > 2 * x->rows) return VEL_END;
    size_t first_added = x->rows;
    vel_status status = read_changed(e, view, s);
    if (!status) status = sort_rows(x, first_added, s);
    return status ? status : column_cache_reserve(e, view->c, x->capacity);  /* for the new ids */
}

vel_status column_rows_refresh(vel_engine *e, vel_view *view) {
    vel_collection *c = view->c;
    column_cache *x = c->columns;
    tag_set s = {0};
    uint64_t target = view->change_count;
    uint64_t from = target < x->changes ? target : x->changes;
    uint64_t end = target > x->changes_end ? target : x->changes_end;
    vel_status status = take_changes(e, c, from, end, &s);
    if (status == VEL_END && target < x->changes) status = VEL_MISMATCH;
    if (!status && s.count) {
        size_t most = x->rows + s.count;  /* if all of them are new */
        if (most > x->capacity) status = column_cache_reserve(e, c, most + most / SPARE_SHARE);
        if (!status) status = replace_rows(e, view, &s);
    }
    if (!status) x->changes = x->changes_end = target;
    free(s.tags);
    free(s.slots);
    return status;
}

/* --- checking --------------------------------------------------------------------------------- */

#ifdef VEL_DEBUG

/* A checksum of a row and its tag that is independent of the row's position. */
static uint64_t row_checksum(const column_cache *x, size_t row, uint32_t tag) {
    uint64_t sum = xxh3_64(&tag, sizeof tag, 0);
    uint8_t buffer[9];
    for (uint32_t i = 0; i < x->count; i++) {
        const uint8_t *end = NULL;
        if (!is_cached_field(&x->columns[i])) continue;
        const uint8_t *value = cached_value(&x->columns[i], row, buffer, &end);
        sum = xxh3_64(value ? value : buffer, value ? (size_t)(end - value) : 0, sum);
    }
    return sum;
}

vel_status column_cache_check(vel_engine *e, vel_collection *c, const char **why) {
    engine_requires_lock(e);
    uint64_t cursor = 0, rows = 0, documents = 0, slots[TABLE_WALK_MIN];
    column_cache *x = c->columns;
    bool done = false;
    /* The check needs a spare row to read documents into. */
    if (!x || !x->rows || x->rows == x->capacity || x->changes != c->change_count ||
        collection_is_due_now(e, c))
        return VEL_OK;
    for (size_t row = 0; row < x->rows; row++) rows += row_checksum(x, row, x->tags[row]);
    while (!done) {
        size_t count = table_walk(&c->table, &cursor, slots, TABLE_WALK_MIN, &done);
        for (size_t i = 0; i < count; i++) {
            const uint8_t *block = slab_at(&e->slab, table_slot_ref(slots[i]));
            const uint8_t *record;
            if (engine_read_block(e, block, &e->scratch, &record, NULL))
                return VEL_OK;  /* an I/O error */
            vel_status status = set_row(x, x->rows, record);
            if (status) return status;
            documents += row_checksum(x, x->rows, (uint32_t)(slots[i] >> SLAB_REF_BITS));
        }
    }
    if (rows == documents) return VEL_OK;
    *why = "cached columns do not match the documents";
    return VEL_E_CORRUPT;
}

#endif
