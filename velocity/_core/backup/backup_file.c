/* backup_file.c: see backup_file.h. */
#include "backup/backup_file.h"

#include "base/xxh3.h"
#include "db/collection.h"
#include "log/manifest.h"
#include "log/segment.h"
#include "value/record.h"
#include "value/value.h"

static const char MAGIC[] = "VELBACK1";

#define COLLECTION_HEADER 16u

static vel_status bad(const char **why, const char *text) {
    *why = text;
    return VEL_E_CORRUPT;
}

/* --- header ----------------------------------------------------------------------------------- */

void backup_header_write(const backup_header *h, uint8_t *to) {
    memcpy(to, MAGIC, 8);
    store_u32(to + 8, BACKUP_FORMAT);
    store_u32(to + 12, h->extent);
    memcpy(to + 16, h->database, 16);
    memcpy(to + 32, h->id, 16);
    memcpy(to + 48, h->before, 16);
    store_u64(to + 64, h->since);
    store_i64(to + 72, h->made);
    store_u64(to + 80, 0);
    store_u64(to + 88, xxh3_64(to, 88, 0));
}

vel_status backup_header_read(const uint8_t *from, size_t size, backup_header *out,
                              const char **why) {
    if (size < 8 || memcmp(from, MAGIC, 8)) return bad(why, "not a VelocityDB backup");
    if (size < BACKUP_HEADER_SIZE) return bad(why, "the file header is truncated");
    uint32_t format = load_u32(from + 8);
    if ((format < 1 || format > BACKUP_FORMAT) && load_u64(from + 88) == xxh3_64(from, 88, 0))
        return bad(why, "the backup was written by a newer version of VelocityDB");
    if (load_u64(from + 88) != xxh3_64(from, 88, 0))
        return bad(why, "backup header checksum mismatch");
    if (load_u32(from + 12) > BACKUP_DIFFERENCE || load_u64(from + 80))
        return bad(why, "the backup header has unsupported values");
    out->extent = load_u32(from + 12);
    memcpy(out->database, from + 16, 16);
    memcpy(out->id, from + 32, 16);
    memcpy(out->before, from + 48, 16);
    out->since = load_u64(from + 64);
    out->made = load_i64(from + 72);
    return VEL_OK;
}

uint64_t backup_seed(const backup_header *h, uint64_t number) {
    return xxh3_64(h->id, sizeof h->id, 0) + number;
}

uint64_t backup_hash(uint32_t collection, const uint8_t *id, size_t id_size) {
    return xxh3_64(id, id_size, collection);
}

/* --- blocks ----------------------------------------------------------------------------------- */

void backup_block_seal(const backup_block *b, uint64_t seed, uint8_t *block) {
    size_t padded = vel_align8(b->size);
    store_u32(block, b->size);
    store_u32(block + 4, b->kind);
    store_u32(block + 8, b->collection);
    store_u32(block + 12, b->count);
    memset(block + BACKUP_BLOCK_HEADER + b->size, 0, padded - b->size);
    store_u64(block + BACKUP_BLOCK_HEADER + padded,
              xxh3_64(block, BACKUP_BLOCK_HEADER + padded, seed));
}

vel_status backup_block_measure(const uint8_t *header, size_t *size, const char **why) {
    uint32_t payload = load_u32(header);
    if (payload > BACKUP_PAYLOAD_MAX) return bad(why, "a block exceeds the maximum size");
    *size = backup_block_size(payload);
    return VEL_OK;
}

vel_status backup_records_check(const backup_block *b, uint32_t names, const char **why) {
    uint32_t at = 0, count = 0;
    for (; at < b->size; count++) {
        const uint8_t *r = b->payload + at;
        vel_record record;
        size_t where;
        vel_status status = record_validate(r, b->size - at, why);
        if (status) return status;
        record_read(r, &record);
        if (!(record.flags & RECORD_TOMBSTONE) &&
            (status = body_validate(record.body, record.body_size, names, &where, why)))
            return status;
        at += record.size;
    }
    return count == b->count ? VEL_OK : bad(why, "a block has an incorrect record count");
}

static vel_status check_collection(const backup_block *b, const char **why) {
    backup_collection c;
    if (b->size < COLLECTION_HEADER) return bad(why, "a collection block is truncated");
    uint32_t name_size = load_u32(b->payload + 12);
    if (!name_size || name_size > COLLECTION_NAME_MAX || name_size > b->size - COLLECTION_HEADER)
        return bad(why, "a collection name has an invalid length");
    backup_collection_read(b, &c);
    if (c.level > 3 || load_u32(b->payload + 8) > 3)
        return bad(why, "a collection has an unknown consistency level");
    if (c.metadata_size > METADATA_SIZE_MAX)
        return bad(why, "the metadata of a collection is too large");
    if (memchr(c.name, 0, name_size) || !utf8_valid(c.name, name_size))
        return bad(why, "a collection name is not a valid string");
    return VEL_OK;
}

vel_status backup_block_read(const uint8_t *from, size_t size, uint64_t seed, backup_block *out,
                             const char **why) {
    size_t expected;
    if (size < BACKUP_BLOCK_HEADER) return bad(why, "a block is truncated");
    vel_status status = backup_block_measure(from, &expected, why);
    if (status) return status;
    if (size < expected) return bad(why, "a block is truncated");
    if (load_u64(from + expected - 8) != xxh3_64(from, expected - 8, seed))
        return bad(why, "block checksum mismatch");
    *out = (backup_block){from + BACKUP_BLOCK_HEADER, load_u32(from), load_u32(from + 8),
                          load_u32(from + 12), from[4]};
    if (load_u32(from + 4) != out->kind || !all_zero(out->payload + out->size, from + expected - 8))
        return bad(why, "a block has unsupported values");
    bool counts = out->kind == BACKUP_RECORDS || out->kind == BACKUP_UNCHANGED;
    if ((!counts && out->count) || (out->kind == BACKUP_UNCHANGED && out->size / 8 != out->count))
        return bad(why, "a block has an incorrect record count");
    switch (out->kind) {
    case BACKUP_NAMES:
        status = define_check(out->payload, out->size, &expected, why);
        if (status || expected == out->size) return status;
        return bad(why, "unexpected data after the field names");
    case BACKUP_RECORDS: return VEL_OK;
    case BACKUP_UNCHANGED:
        return out->size % 8 ? bad(why, "a hash is truncated") : VEL_OK;
    case BACKUP_COLLECTION: return check_collection(out, why);
    case BACKUP_END:
        if (expected == BACKUP_END_SIZE && !out->collection) return VEL_OK;
        return bad(why, "the last block has an invalid size");
    default: return bad(why, "unknown block type");
    }
}

/* --- payloads --------------------------------------------------------------------------------- */

vel_status backup_collection_write(const backup_collection *c, vel_buffer *to) {
    size_t size = COLLECTION_HEADER + (size_t)c->name_size + c->metadata_size;
    vel_status status = buffer_reserve(to, size);
    if (status) return status;
    uint8_t *p = to->data + to->size;
    store_u64(p, c->documents);
    store_u32(p + 8, c->level);
    store_u32(p + 12, c->name_size);
    memcpy(p + COLLECTION_HEADER, c->name, c->name_size);
    if (c->metadata_size)
        memcpy(p + COLLECTION_HEADER + c->name_size, c->metadata, c->metadata_size);
    to->size += size;
    return VEL_OK;
}

void backup_collection_read(const backup_block *b, backup_collection *out) {
    out->documents = load_u64(b->payload);
    out->level = b->payload[8];
    out->name_size = load_u32(b->payload + 12);
    out->name = b->payload + COLLECTION_HEADER;
    out->metadata = out->name + out->name_size;
    out->metadata_size = b->size - COLLECTION_HEADER - out->name_size;
}

void backup_end_write(const backup_end *end, uint8_t *to) {
    store_u64(to, end->number);
    store_u64(to + 8, end->sequence);
    store_i64(to + 16, end->last_stamp);
    store_u64(to + 24, end->records);
    store_u64(to + 32, end->documents);
    store_u64(to + 40, end->collections);
    store_u64(to + 48, end->catalog);
    store_u64(to + 56, end->address);
}

void backup_end_read(const uint8_t *payload, backup_end *out) {
    *out = (backup_end){load_u64(payload), load_u64(payload + 8), load_i64(payload + 16),
                        load_u64(payload + 24), load_u64(payload + 32), load_u64(payload + 40),
                        load_u64(payload + 48), load_u64(payload + 56)};
}
