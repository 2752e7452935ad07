/* manifest.c: encoding and decoding. See manifest.h; file access is in manifest_file.c. */
#include "log/manifest.h"

#include "log/segment.h"
#include "base/xxh3.h"
#include "value/name_define.h"

#define COLLECTION_SIZE_MIN 25u /* bytes of an encoded collection with empty strings */
#define SEGMENT_ENTRY_SIZE 60u  /* bytes of an encoded segment */
#define KIND_HAS_BITMAP 256u    /* a flag in its kind */
#define LEVEL_HAS_RUNS 128u     /* a flag in a collection's level: see define_has_runs */
#define ENTRY_HEADER_SIZE 16u
#define HEADER_SIZE_1 24u       /* header size in format 1 */

enum { ENTRY_COLLECTION = 1, ENTRY_DROPPED = 2 };

static const char MANIFEST_MAGIC[8] = {'V', 'E', 'L', 'M', 'A', 'N', 'I', '1'};

void manifest_free_collection(manifest_collection *c) {
    free(c->name);
    free(c->names);
    free(c->metadata);
}

/* ---- invariants, checked when encoding and when decoding ---- */

static const char *collection_check(const vel_manifest *m, const manifest_collection *c) {
    size_t used;
    const char *why;
    if (c->id >= m->next_collection_id) return "collection id out of range";
    if (c->level > 3) return "unknown consistency level (written by a newer version)";
    if (c->metadata_size > METADATA_SIZE_MAX) return "a collection's metadata is too large";
    if (c->names_size == 0) return NULL;
    if (define_check(c->names, c->names_size, &used, &why) != VEL_OK) return why;
    if (load_u32(c->names) != 1) return "the field names do not begin with number 1";
    return used == c->names_size ? NULL : "unexpected data after the field names";
}

static const char *segment_check(const vel_manifest *m, const manifest_segment *s) {
    if (s->first >= m->next_address && m->next_address)
        return "segment address out of range";
    if (m->next_address && s > m->segments && s->first <= s[-1].first)
        return "the segments are not sorted by address";
    if (s->id >= m->next_segment_id) return "segment id out of range";
    if (!segment_kind_known(s->kind))
        return "unknown segment type (written by a newer version)";
    if (s->bitmap && (!s->size || s->bitmap->stride < OP_SIZE_MIN)) return "invalid live bitmap";
    return s->size <= SEGMENT_SIZE_MAX ? NULL : "a segment is larger than 1 GiB";
}

/* ---- encode ---- */

static uint8_t *put_string(uint8_t *p, const uint8_t *data, uint32_t size) {
    store_u32(p, size);
    if (size) memcpy(p + 4, data, size);
    return p + 4 + size;
}
static uint8_t *put_u32(uint8_t *p, uint32_t v) { store_u32(p, v); return p + 4; }
static uint8_t *put_u64(uint8_t *p, uint64_t v) { store_u64(p, v); return p + 8; }

static uint64_t collection_size(const manifest_collection *c) {
    return COLLECTION_SIZE_MIN + (uint64_t)c->name_size + c->names_size + c->metadata_size;
}

/* The payload's size, or 0 if the manifest is invalid. */
static uint64_t payload_measure(const vel_manifest *m) {
    uint64_t size = 16 + 8 + 8 + 4 + 4 + 8 + 8 + 8 + 8 + 8 + 4 + 4;
    if (m->clean > 1 || (m->checkpoint && !m->clean) || !m->next_address) return 0;
    for (uint32_t i = 0; i < m->collection_count; i++) {
        const manifest_collection *c = &m->collections[i];
        if (collection_check(m, c)) return 0;
        size += collection_size(c);
    }
    for (uint32_t i = 0; i < m->segment_count; i++) {
        const manifest_segment *s = &m->segments[i];
        if (segment_check(m, s)) return 0;
        size += SEGMENT_ENTRY_SIZE + (s->bitmap ? 4 + 4 + (uint64_t)s->bitmap->size : 0);
    }
    return size;
}

static uint8_t *put_collection(uint8_t *p, const manifest_collection *c) {
    p = put_u32(p, c->id);
    *p++ = c->level | (define_has_runs(c->names, c->names_size) ? LEVEL_HAS_RUNS : 0);
    p = put_string(p, c->name, c->name_size);
    p = put_string(p, c->names, c->names_size);
    p = put_string(p, c->metadata, c->metadata_size);
    return put_u64(p, c->documents);
}

static uint8_t *payload_write(const vel_manifest *m, uint8_t *p) {
    memcpy(p, m->uuid, 16);
    p = put_u64(p + 16, m->hash_seed);
    p = put_u64(p, m->next_segment_id);
    p = put_u32(p, m->next_collection_id);
    p = put_u32(p, m->clean);
    p = put_u64(p, m->sealed_seq);
    p = put_u64(p, m->durable_seq);
    p = put_u64(p, (uint64_t)m->last_stamp);
    p = put_u64(p, m->checkpoint);
    p = put_u64(p, m->next_address);
    p = put_u32(p, m->collection_count);
    for (uint32_t i = 0; i < m->collection_count; i++) p = put_collection(p, &m->collections[i]);
    p = put_u32(p, m->segment_count);
    for (uint32_t i = 0; i < m->segment_count; i++) {
        const manifest_segment *s = &m->segments[i];
        p = put_u64(p, s->id);
        p = put_u64(p, s->salt);
        p = put_u64(p, s->base_seq);
        p = put_u64(p, s->last_seq);
        p = put_u64(p, s->size);
        p = put_u32(p, s->bitmap ? s->kind | KIND_HAS_BITMAP : s->kind);
        p = put_u64(p, (uint64_t)s->cleaned_stamp);
        p = put_u64(p, s->first);
        if (!s->bitmap) continue;
        p = put_u32(p, s->bitmap->stride);
        p = put_string(p, s->bitmap->bits, s->bitmap->size);
    }
    return p;
}

/* The seed distinguishes the two formats that have the same layout. */
static uint64_t payload_checksum(const uint8_t *header, size_t begin) {
    uint64_t size = load_u32(header + 12), is_third = load_u32(header + 8) == 3;
    return xxh3_64(header + begin, (size_t)size, is_third << 32 | size);
}

vel_status manifest_encode(const vel_manifest *m, vel_buffer *out) {
    uint64_t size = payload_measure(m);
    if (size == 0) return VEL_E_INVALID;
    if (size > MANIFEST_SIZE_MAX - MANIFEST_HEADER_SIZE) return VEL_E_TOO_LARGE;
    if (buffer_reserve(out, MANIFEST_HEADER_SIZE + (size_t)size) != VEL_OK) return VEL_E_NOMEM;
    uint8_t *to = out->data + out->size, *payload = to + MANIFEST_HEADER_SIZE;
    uint8_t *end = payload_write(m, payload);
    vel_assert(end == payload + size);
    memset(to, 0, MANIFEST_HEADER_SIZE);
    memcpy(to, MANIFEST_MAGIC, 8);
    store_u32(to + 8, MANIFEST_FORMAT);
    store_u32(to + 12, (uint32_t)size);
    store_u64(to + 16, payload_checksum(to, MANIFEST_HEADER_SIZE));
    out->size = (size_t)(end - out->data);
    return VEL_OK;
}

static uint64_t entry_checksum(const uint8_t *payload, size_t size, uint32_t kind,
                               uint64_t checksum, uint64_t at) {
    return xxh3_64(payload, size, checksum + size + kind + at);
}

vel_status manifest_encode_entry(const manifest_collection *c, bool dropped, uint64_t checksum,
                                 uint64_t at, vel_buffer *out) {
    uint64_t size = dropped ? 4 : collection_size(c);
    uint32_t kind = dropped ? ENTRY_DROPPED : ENTRY_COLLECTION;
    if (buffer_reserve(out, ENTRY_HEADER_SIZE + size)) return VEL_E_NOMEM;
    uint8_t *to = out->data + out->size, *payload = to + ENTRY_HEADER_SIZE;
    if (dropped) put_u32(payload, c->id);
    else put_collection(payload, c);
    store_u32(to, (uint32_t)(ENTRY_HEADER_SIZE + size));
    store_u32(to + 4, kind);
    store_u64(to + 8, entry_checksum(payload, size, kind, checksum, at));
    out->size += ENTRY_HEADER_SIZE + size;
    return VEL_OK;
}

void manifest_encode_slot(uint8_t *to, uint64_t size, uint64_t checksum) {
    store_u64(to, size);
    store_u64(to + 8, xxh3_64(to, 8, checksum));
}

/* ---- decode ---- */

/* A bounded reader: after the first failure `status` stays set and every get_* returns 0. */
typedef struct {
    const uint8_t *at, *end;
    const uint8_t *item; /* start of the current item, for the error's offset */
    vel_status status;
    const char *why;
} reader;

static void reader_fail(reader *r, vel_status status, const char *why) {
    if (r->status) return;
    r->status = status;
    r->why = why;
    r->at = r->end;
}

static const uint8_t *get_bytes(reader *r, size_t size) {
    if (r->status || (size_t)(r->end - r->at) < size) {
        reader_fail(r, VEL_E_CORRUPT, "the manifest is truncated");
        return NULL;
    }
    r->at += size;
    return r->at - size;
}
static uint32_t get_u32(reader *r) {
    const uint8_t *p = get_bytes(r, 4);
    return p ? load_u32(p) : 0;
}
static uint64_t get_u64(reader *r) {
    const uint8_t *p = get_bytes(r, 8);
    return p ? load_u64(p) : 0;
}

static void get_string(reader *r, uint8_t **out, uint32_t *size) {
    uint32_t n = get_u32(r);
    const uint8_t *from = get_bytes(r, n);
    if (!from || n == 0) return;
    *out = malloc(n);
    if (!*out) {
        reader_fail(r, VEL_E_NOMEM, "out of memory while reading the manifest");
        return;
    }
    memcpy(*out, from, n);
    *size = n;
}

static live_bitmap *get_bitmap(reader *r) {
    uint32_t stride = get_u32(r), size = get_u32(r);
    const uint8_t *from = get_bytes(r, size);
    if (!from) return NULL;
    live_bitmap *bitmap = live_bitmap_new(stride, size);
    if (bitmap) memcpy(bitmap->bits, from, size);
    else reader_fail(r, VEL_E_NOMEM, "out of memory while reading the manifest");
    return bitmap;
}

/* Allocate a zeroed array of `count` items. Each must take at least encoded_min of the remaining
 * bytes, so a forged count cannot cause an allocation out of proportion to the file. NULL for 0. */
static void *get_list(reader *r, uint32_t count, size_t item_size, size_t encoded_min) {
    if (count == 0 || r->status) return NULL;
    if (count > (size_t)(r->end - r->at) / encoded_min) {
        reader_fail(r, VEL_E_CORRUPT, "an item count exceeds the size of the manifest");
        return NULL;
    }
    void *list = calloc(count, item_size);
    if (!list) reader_fail(r, VEL_E_NOMEM, "out of memory while reading the manifest");
    return list;
}

static void read_collection(reader *r, const vel_manifest *m, manifest_collection *c) {
    c->id = get_u32(r);
    const uint8_t *level = get_bytes(r, 1);
    c->level = level ? *level : 0;
    get_string(r, &c->name, &c->name_size);
    get_string(r, &c->names, &c->names_size);
    if (define_has_runs(c->names, c->names_size)) c->level ^= LEVEL_HAS_RUNS;  /* it must be set */
    get_string(r, &c->metadata, &c->metadata_size);
    c->documents = get_u64(r);
    const char *why = r->status ? NULL : collection_check(m, c);
    if (why) reader_fail(r, VEL_E_CORRUPT, why);
}

static void read_collections(reader *r, vel_manifest *m) {
    r->item = r->at;
    uint32_t count = get_u32(r);
    m->collections = get_list(r, count, sizeof *m->collections, COLLECTION_SIZE_MIN);
    m->collection_count = m->collections ? count : 0;
    for (uint32_t i = 0; i < m->collection_count && !r->status; i++) {
        r->item = r->at;
        read_collection(r, m, &m->collections[i]);
    }
}

static void read_segments(reader *r, vel_manifest *m, uint32_t format) {
    if (r->status) return;
    r->item = r->at;
    uint32_t count = get_u32(r);
    size_t size = SEGMENT_ENTRY_SIZE - (format == 1 ? sizeof m->segments->first : 0);
    m->segments = get_list(r, count, sizeof *m->segments, size);
    m->segment_count = m->segments ? count : 0;
    for (uint32_t i = 0; i < m->segment_count && !r->status; i++) {
        manifest_segment *s = &m->segments[i];
        r->item = r->at;
        s->id = get_u64(r);
        s->salt = get_u64(r);
        s->base_seq = get_u64(r);
        s->last_seq = get_u64(r);
        s->size = get_u64(r);
        s->kind = get_u32(r);
        s->cleaned_stamp = (int64_t)get_u64(r);
        if (format > 1) s->first = get_u64(r);
        if (s->kind & KIND_HAS_BITMAP) s->bitmap = get_bitmap(r);
        s->kind &= ~KIND_HAS_BITMAP;
        const char *why = r->status ? NULL : segment_check(m, s);
        if (why) reader_fail(r, VEL_E_CORRUPT, why);
    }
}

static void read_payload(reader *r, vel_manifest *m, uint32_t format) {
    const uint8_t *uuid = get_bytes(r, 16);
    if (uuid) memcpy(m->uuid, uuid, 16);
    m->hash_seed = get_u64(r);
    m->next_segment_id = get_u64(r);
    m->next_collection_id = get_u32(r);
    m->clean = get_u32(r);
    if (m->clean > 1) reader_fail(r, VEL_E_CORRUPT, "unknown flags (written by a newer version)");
    m->sealed_seq = get_u64(r);
    m->durable_seq = get_u64(r);
    m->last_stamp = (int64_t)get_u64(r);
    m->checkpoint = get_u64(r);
    if (m->checkpoint && !m->clean)
        reader_fail(r, VEL_E_CORRUPT, "unexpected checkpoint: the database was not closed cleanly");
    if (format > 1 && !(m->next_address = get_u64(r)))
        reader_fail(r, VEL_E_CORRUPT, "the next address is missing");
    read_collections(r, m);
    read_segments(r, m, format);
    if (r->status) return;
    r->item = r->at;
    if (r->at != r->end) reader_fail(r, VEL_E_CORRUPT, "unexpected data after the manifest");
}

/* Returns NULL if the header is valid, with the payload's format and offset in *format and *begin.
 * Otherwise returns the reason, with the offset in *where. */
static const char *header_check(const uint8_t *data, size_t size, uint32_t *format, size_t *begin,
                                uint64_t *where) {
    *where = 0;
    if (size < HEADER_SIZE_1) return "the manifest header is truncated";
    if (memcmp(data, MANIFEST_MAGIC, 8) != 0) return "not a manifest (wrong magic number)";
    *where = 8;  /* also for the size and the checksum, which depend on the format */
    *format = load_u32(data + 8);
    if (*format > MANIFEST_FORMAT)
        return "the manifest has a newer format version. Open the database with the version of "
               "VelocityDB that wrote it";
    if (!*format) return "the manifest's format version is unknown";
    *begin = *format == 1 ? HEADER_SIZE_1 : MANIFEST_HEADER_SIZE;
    uint32_t payload = load_u32(data + 12);
    if (size < *begin || payload > size - *begin || (*format == 1 && payload < size - *begin))
        return "the size of the manifest does not match its header";
    if (load_u64(data + 16) != payload_checksum(data, *begin))
        return "manifest checksum mismatch";
    *where = HEADER_SIZE_1;
    if (*format > 1 && !all_zero(data + HEADER_SIZE_1, data + manifest_slot(0)))
        return "reserved bytes in the manifest header are not zero";
    return NULL;
}

/* The bytes of entries that are known to be durable. A slot with a bad checksum is ignored. */
static uint64_t entries_durable(const uint8_t *data) {
    uint64_t most = 0;
    for (uint32_t slot = 0; slot < 2; slot++) {
        const uint8_t *p = data + manifest_slot(slot);
        if (load_u64(p) > most && load_u64(p + 8) == xxh3_64(p, 8, load_u64(data + 16)))
            most = load_u64(p);
    }
    return most;
}

/* The index of the first collection whose id is >= `id`. Collections are sorted by id. */
static uint32_t position_of(const vel_manifest *m, uint32_t id) {
    uint32_t low = 0, high = m->collection_count;
    while (low < high) {
        uint32_t middle = (low + high) / 2;
        if (m->collections[middle].id < id) low = middle + 1;
        else high = middle;
    }
    return low;
}

/* Replace the collection with the same id, or append a new one. */
static void apply_collection(reader *r, vel_manifest *m, manifest_collection *c) {
    uint32_t i = position_of(m, c->id);
    if (i == m->collection_count) {
        if (array_resize(m->collections, i, i + (size_t)1)) {
            reader_fail(r, VEL_E_NOMEM, "out of memory while reading the manifest");
            return;
        }
        m->collection_count++;
    } else if (m->collections[i].id == c->id) {
        manifest_free_collection(&m->collections[i]);
    } else {
        reader_fail(r, VEL_E_CORRUPT, "a manifest entry changes a dropped collection");
        return;
    }
    m->collections[i] = *c;
    *c = (manifest_collection){0};
}

static void apply_dropped(reader *r, vel_manifest *m, uint32_t id) {
    uint32_t i = position_of(m, id);
    if (i == m->collection_count || m->collections[i].id != id) {
        reader_fail(r, VEL_E_CORRUPT, "a manifest entry drops an unknown collection");
        return;
    }
    manifest_free_collection(&m->collections[i]);
    memmove(&m->collections[i], &m->collections[i + 1],
            (--m->collection_count - i) * sizeof *m->collections);
}

/* Whether an intact entry starts at `at`. */
static bool entry_is_valid(const uint8_t *data, size_t size, size_t at) {
    if (size - at < ENTRY_HEADER_SIZE) return false;
    uint32_t length = load_u32(data + at), kind = load_u32(data + at + 4);
    return length >= ENTRY_HEADER_SIZE && length <= size - at &&
           load_u64(data + at + 8) == entry_checksum(data + at + ENTRY_HEADER_SIZE,
                                                     length - ENTRY_HEADER_SIZE, kind,
                                                     load_u64(data + 16), at);
}

static void read_entries(reader *r, vel_manifest *m, const uint8_t *data, size_t size, size_t at) {
    uint64_t begin = at, durable = entries_durable(data);
    m->whole = at == size && load_u32(data + 8) == MANIFEST_FORMAT;
    r->item = data + at;
    if (m->clean && at != size) reader_fail(r, VEL_E_CORRUPT, "unexpected data after the manifest");
    while (!r->status && at < size && entry_is_valid(data, size, at)) {
        uint32_t length = load_u32(data + at), kind = load_u32(data + at + 4);
        r->item = data + at;
        r->at = r->item + ENTRY_HEADER_SIZE;
        r->end = r->item + length;
        manifest_collection c = {0};
        if (kind == ENTRY_COLLECTION) {
            uint32_t id = length > ENTRY_HEADER_SIZE + 4 ? load_u32(r->at) : 0;
            if (id >= m->next_collection_id && id < UINT32_MAX) m->next_collection_id = id + 1;
            read_collection(r, m, &c);
            if (!r->status) apply_collection(r, m, &c);
            manifest_free_collection(&c);
        } else if (kind == ENTRY_DROPPED) {
            uint32_t id = get_u32(r);
            if (!r->status) apply_dropped(r, m, id);
        } else {
            reader_fail(r, VEL_E_CORRUPT, "unknown entry type (written by a newer version)");
        }
        if (!r->status && r->at != r->end)
            reader_fail(r, VEL_E_CORRUPT, "a manifest entry is longer than its contents");
        at += length;
    }
    if (r->status || at - begin >= durable) return;
    r->item = data + at;
    reader_fail(r, VEL_E_CORRUPT, "a synced manifest entry is corrupt");
}

void manifest_reseal(uint8_t *data, size_t size) {
    if (size < HEADER_SIZE_1) return;
    size_t begin = load_u32(data + 8) == 1 ? HEADER_SIZE_1 : MANIFEST_HEADER_SIZE;
    if (size < begin) return;
    if (load_u32(data + 12) > size - begin) store_u32(data + 12, (uint32_t)(size - begin));
    uint32_t payload = load_u32(data + 12);
    uint64_t checksum = payload_checksum(data, begin);
    for (size_t at = begin + payload; at < size && entry_is_valid(data, size, at);) {
        uint32_t length = load_u32(data + at) - ENTRY_HEADER_SIZE, kind = load_u32(data + at + 4);
        uint8_t *from = data + at + ENTRY_HEADER_SIZE;
        store_u64(data + at + 8, entry_checksum(from, length, kind, checksum, at));
        at += ENTRY_HEADER_SIZE + length;
    }
    store_u64(data + 16, checksum);
}

vel_status manifest_decode(const uint8_t *data, size_t size, vel_manifest *out, uint64_t *where,
                           const char **why) {
    uint32_t format = 0;
    size_t begin = 0;
    memset(out, 0, sizeof *out);
    *why = header_check(data, size, &format, &begin, where);
    if (*why) return VEL_E_CORRUPT;
    const uint8_t *payload = data + begin, *end = payload + load_u32(data + 12);
    reader r = {payload, end, payload, VEL_OK, NULL};
    read_payload(&r, out, format);
    if (!r.status && format > 1) read_entries(&r, out, data, size, (size_t)(end - data));
    if (r.status == VEL_OK) return VEL_OK;
    *where = (uint64_t)(r.item - data);
    *why = r.why;
    manifest_free(out);
    return r.status;
}

void manifest_free(vel_manifest *m) {
    for (uint32_t i = 0; i < m->collection_count; i++) manifest_free_collection(&m->collections[i]);
    for (uint32_t i = 0; i < m->segment_count; i++) live_bitmap_release(m->segments[i].bitmap);
    free(m->collections);
    free(m->segments);
    memset(m, 0, sizeof *m);
}
