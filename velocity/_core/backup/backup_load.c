/* backup_load.c: see backup_load.h. */
#include "backup/backup_load.h"

#include "scan/scan.h"
#include "value/name_define.h"
#include "value/names.h"
#include "value/record.h"
#include "write/apply.h"

#define BATCH_WRITES 512u                /* maximum documents per batch */
#define BATCH_BYTES ((size_t)1 << 20)    /* a batch also ends once it has this size */

/* --- reading ---------------------------------------------------------------------------------- */

static vel_status corrupt(const backup_reader *r, uint64_t at, const char *why, vel_error *error) {
    return vel_fail(error, VEL_E_CORRUPT, 0, r->path, at, "%s", why);
}

/* Read `size` bytes at offset `at` into r->data. */
static vel_status load(backup_reader *r, uint64_t at, size_t size, vel_error *error) {
    size_t got = 0;
    r->data.size = 0;
    if (at > r->size || size > r->size - at)
        return corrupt(r, at, "the backup is truncated", error);
    vel_status status = buffer_reserve(&r->data, size);
    if (!status) status = file_read(r->fd, r->path, at, r->data.data, size, &got, error);
    if (!status && got < size) return corrupt(r, at, "the backup is truncated", error);
    r->data.size = size;
    return status;
}

void backup_read_first(backup_reader *r) {
    r->at = BACKUP_HEADER_SIZE;
    r->number = 0;
}

void backup_read_catalog(backup_reader *r) {
    r->at = r->end.catalog;
    r->number = r->end.number - r->end.collections;
}

vel_status backup_read_open(backup_reader *r, int fd, const char *path, vel_error *error) {
    const char *why;
    backup_block last;
    *r = (backup_reader){.fd = fd, .path = path};
    vel_status status = file_size(fd, path, &r->size, error);
    if (status) return status;
    size_t head = r->size < BACKUP_HEADER_SIZE ? r->size : BACKUP_HEADER_SIZE;
    if ((status = load(r, 0, head, error))) return status;
    if (backup_header_read(r->data.data, head, &r->header, &why)) return corrupt(r, 0, why, error);
    backup_read_first(r);
    uint64_t end = r->size - BACKUP_END_SIZE;
    if (r->size < BACKUP_HEADER_SIZE + BACKUP_END_SIZE)
        return corrupt(r, r->size, "the backup is truncated", error);
    if ((status = load(r, end, BACKUP_END_SIZE, error))) return status;
    uint64_t number = load_u64(r->data.data + BACKUP_BLOCK_HEADER);
    uint64_t seed = backup_seed(&r->header, number);
    if (backup_block_read(r->data.data, BACKUP_END_SIZE, seed, &last, &why) ||
        last.kind != BACKUP_END)
        return corrupt(r, end, "the backup is truncated, or its last block is corrupt", error);
    backup_end_read(last.payload, &r->end);
    return VEL_OK;
}

vel_status backup_read_next(backup_reader *r, backup_block *out, vel_error *error) {
    const char *why;
    size_t size;
    if (r->at == r->size) return VEL_END;
    vel_status status = load(r, r->at, BACKUP_BLOCK_HEADER, error);
    if (status) return status;
    if (backup_block_measure(r->data.data, &size, &why)) return corrupt(r, r->at, why, error);
    if ((status = load(r, r->at, size, error))) return status;
    if (backup_block_read(r->data.data, size, backup_seed(&r->header, r->number), out, &why))
        return corrupt(r, r->at, why, error);
    r->number++;
    r->at += size;
    if ((out->kind == BACKUP_END) != (r->at == r->size))
        return corrupt(r, r->at, "unexpected data after the end of the backup", error);
    return VEL_OK;
}

vel_status backup_read_check(const backup_reader *r, const backup_block *b, uint32_t names,
                             vel_error *error) {
    const char *why;
    if (b->kind != BACKUP_RECORDS || !backup_records_check(b, names, &why)) return VEL_OK;
    return corrupt(r, r->at - backup_block_size(b->size), why, error);
}

void backup_read_close(backup_reader *r) { buffer_free(&r->data); }

vel_status backup_stream_open(backup_reader *r, const char *path, const uint8_t *bytes, size_t size,
                              vel_error *error) {
    const char *why;
    *r = (backup_reader){.fd = -1, .path = path, .at = BACKUP_HEADER_SIZE};
    return backup_header_read(bytes, size, &r->header, &why) ? corrupt(r, 0, why, error) : VEL_OK;
}

vel_status backup_stream_next(backup_reader *r, const uint8_t *bytes, size_t size,
                              backup_block *out, vel_error *error) {
    const char *why;
    if (backup_block_read(bytes, size, backup_seed(&r->header, r->number), out, &why))
        return corrupt(r, r->at, why, error);
    r->number++;
    r->at += size;
    if (out->kind == BACKUP_END) backup_end_read(out->payload, &r->end);
    return VEL_OK;
}

/* --- loading ---------------------------------------------------------------------------------- */

/* The position of a collection among the targets, or `count`. */
static size_t find_target(const backup_target *targets, size_t count, uint32_t id) {
    size_t low = 0, high = count;
    while (low < high) {
        size_t middle = (low + high) / 2;
        if (targets[middle].id < id) low = middle + 1;
        else high = middle;
    }
    return low < count && targets[low].id == id ? low : count;
}

/* Whether a record has a name that a later backup lacks. Such a record was deleted or replaced. */
static bool is_superseded(const backup_target *t, const uint8_t *record) {
    vel_record r;
    if (!t->has_names || record_flags(record) & RECORD_TOMBSTONE) return false;
    record_read(record, &r);
    return !body_names_are_known(r.body, r.body_size, t->to->names);
}

/* Write the next records of a block in one batch, and advance *at past them. */
static vel_status apply_some(vel_engine *e, const backup_target *t, const backup_block *b,
                             uint32_t *at, vel_error *error) {
    vel_collection *c = t->to;
    vel_write writes[BATCH_WRITES];
    vel_outcome outcome = {0};
    size_t count = 0;
    uint32_t start = *at;
    while (count < BATCH_WRITES && *at < b->size && (!count || *at - start < BATCH_BYTES)) {
        const uint8_t *record = b->payload + *at, *id = record_id(record);
        *at += record_size(record);
        if (is_superseded(t, record)) continue;
        uint16_t id_size = record_id_size(record);
        bool deletes = record_flags(record) & RECORD_TOMBSTONE;
        write_begin(&writes[count], c, NULL, engine_hash(e, id, id_size), id, id_size,
                    deletes ? WRITE_DELETE : WRITE_RECORD, REQUIRE_NONE);
        writes[count].body = record;
        writes[count++].body_size = record_size(record);
    }
    if (!count) return VEL_OK;
    return engine_apply(e, writes, count, clock_wall_ns(), APPLY_ACCEPTED, &outcome, error);
}

vel_status backup_load_names(const backup_reader *r, const backup_block *b, vel_collection *c,
                             vel_error *error) {
    if (!names_read_from(c->names, DEFINE_IMPORTED, b->payload, b->size)) return VEL_OK;
    return corrupt(r, r->at, "the backup has conflicting field names", error);
}

static vel_status apply_block(backup_reader *r, vel_engine *e, const backup_target *t,
                              const backup_block *b, vel_error *error) {
    vel_collection *c = t->to;
    uint32_t at = 0;
    if (b->kind == BACKUP_NAMES) return t->has_names ? VEL_OK : backup_load_names(r, b, c, error);
    vel_status status = backup_read_check(r, b, t->has_names ? NAMES_MAX : names_count(c->names),
                                          error);
    while (b->kind == BACKUP_RECORDS && at < b->size && !status)
        status = apply_some(e, t, b, &at, error);
    return status;
}

vel_status backup_load_block(backup_reader *r, vel_engine *e, vel_collection *c,
                             const backup_block *b, vel_error *error) {
    vel_status status = engine_enter(e);
    if (status) return status;
    error_begin(error);
    status = apply_block(r, e, &(backup_target){b->collection, c, false}, b, error);
    engine_leave(e);
    return status;
}

/* --- deleted documents ------------------------------------------------------------------------ */

/* The hashes of the documents of one collection that a BACKUP_DIFFERENCE lists or contains. */
typedef struct { uint64_t *slots; size_t count, capacity; } hash_set;

static bool set_has(const hash_set *s, uint64_t hash, size_t *at) {
    for (*at = hash & (s->capacity - 1); s->slots[*at]; *at = (*at + 1) & (s->capacity - 1))
        if (s->slots[*at] == hash) return true;
    return false;
}

static vel_status set_add(hash_set *s, uint64_t hash) {
    size_t at;
    if (2 * (s->count + 1) > s->capacity) {
        hash_set grown = {.capacity = s->capacity ? 2 * s->capacity : 16};
        if (!(grown.slots = calloc(grown.capacity, sizeof *grown.slots))) return VEL_E_NOMEM;
        for (size_t i = 0; i < s->capacity; i++)
            if (s->slots[i] && !set_has(&grown, s->slots[i], &at)) grown.slots[at] = s->slots[i];
        grown.count = s->count;
        free(s->slots);
        *s = grown;
    }
    if (set_has(s, hash, &at)) return VEL_OK;
    s->slots[at] = hash;
    s->count++;
    return VEL_OK;
}

static uint64_t hash_of(uint32_t collection, const uint8_t *record) {
    uint64_t hash = backup_hash(collection, record_id(record), record_id_size(record));
    return hash ? hash : 1;  /* 0 is an empty slot */
}

/* Add the documents that a block lists or contains to the set. */
static vel_status add_block_hashes(hash_set *s, const backup_block *b) {
    vel_status status = VEL_OK;
    for (uint32_t i = 0; b->kind == BACKUP_UNCHANGED && i < b->count && !status; i++) {
        uint64_t hash = load_u64(b->payload + 8 * (size_t)i);
        status = set_add(s, hash ? hash : 1);
    }
    for (uint32_t at = 0; b->kind == BACKUP_RECORDS && at < b->size && !status;) {
        status = set_add(s, hash_of(b->collection, b->payload + at));
        at += record_size(b->payload + at);
    }
    return status;
}

typedef struct { const hash_set *set; uint32_t collection; vel_buffer records; } missing;

static vel_status collect_missing(void *context, vel_engine *e, const uint8_t *record) {
    missing *m = context;
    size_t at;
    (void)e;
    if (m->set->capacity && set_has(m->set, hash_of(m->collection, record), &at)) return VEL_OK;
    return record_append(&m->records, record);
}

/* Delete the documents that are not in the set. */
static vel_status delete_missing(vel_engine *e, const backup_target *t, const hash_set *set,
                                 vel_error *error) {
    vel_walk walk = {0};
    vel_outcome outcome = {0};
    vel_status status = VEL_OK;
    missing m = {.set = set, .collection = t->id};
    while (!walk.done && !status) {
        m.records.size = 0;
        status = engine_visit_next(e, t->to, &walk, collect_missing, &m, error);
        for (size_t at = 0; at < m.records.size && !status;) {
            const uint8_t *record = m.records.data + at, *id = record_id(record);
            uint16_t size = record_id_size(record);
            vel_write w;
            write_begin(&w, t->to, NULL, engine_hash(e, id, size), id, size, WRITE_DELETE,
                        REQUIRE_NONE);
            status = engine_apply(e, &w, 1, clock_wall_ns(), 0, &outcome, error);
            at += vel_align8(record_size(record));
        }
    }
    walk_close(&walk);
    buffer_free(&m.records);
    return status;
}

/* --- entry point ------------------------------------------------------------------------------ */

vel_status backup_load(backup_reader *r, vel_engine *e, const backup_target *targets, size_t count,
                       backup_progress progress, void *context, vel_error *error) {
    backup_block b;
    uint64_t records = 0;
    bool is_difference = r->header.extent == BACKUP_DIFFERENCE;
    vel_status status = engine_enter(e);
    if (status) return status;
    error_begin(error);
    hash_set *present = calloc(count + 1, sizeof *present);  /* one for each target */
    if (!present) status = VEL_E_NOMEM;
    while (!status && !(status = backup_read_next(r, &b, error))) {
        size_t i = find_target(targets, count, b.collection);
        if (i < count) status = apply_block(r, e, &targets[i], &b, error);
        if (i < count && is_difference && !status) status = add_block_hashes(&present[i], &b);
        if (b.kind == BACKUP_RECORDS) records += b.count;
        if (!status) status = progress(context, records);
    }
    if (status == VEL_END) status = VEL_OK;
    for (size_t i = 0; i < count && is_difference && !status; i++)
        status = delete_missing(e, &targets[i], &present[i], error);
    for (size_t i = 0; present && i < count; i++) free(present[i].slots);
    free(present);
    engine_leave(e);
    return status;
}
