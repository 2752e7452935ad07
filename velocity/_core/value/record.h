/* record.h: a document as an immutable byte string, identical in memory and in the log.
 *
 *   offset  size  field
 *   0       4     size: bytes of the whole record, header included
 *   4       2     id_size: 1..1024
 *   6       1     flags: RECORD_*; unknown flags are rejected
 *   7       1     version, 1..255; 0 when RECORD_WIDE_VERSION
 *   8       8     modified: i64 ns since 1970, the commit timestamp, strictly increasing (stamp.h)
 *   16      8     created: i64 ns, when RECORD_CREATED (else it is `modified`)
 *   +       8     expiry: i64 ns, when RECORD_EXPIRY
 *   +       8     version: u64 > 255, when RECORD_WIDE_VERSION
 *   +       id_size   id, UTF-8
 *   +       rest  body (value.h); empty for a tombstone
 *
 * A record never changes, so readers need no lock. Thread-safe: no state.
 */
#ifndef VEL_RECORD_H
#define VEL_RECORD_H

#include "base/base.h"
#include "value/value.h"

#define ID_SIZE_MAX 1024u
#define RECORD_HEADER_SIZE 16u
#define RECORD_HEADER_MAX 40u
#define RECORD_SIZE_MAX (RECORD_HEADER_MAX + ID_SIZE_MAX + BODY_SIZE_MAX)

enum {
    RECORD_CREATED = 1, RECORD_EXPIRY = 2, RECORD_WIDE_VERSION = 4, RECORD_TOMBSTONE = 8,
    RECORD_FLAGS = 15
};

typedef struct {
    int64_t modified, created, expiry;  /* ns since 1970; expiry 0: never */
    uint64_t version;
    const uint8_t *id, *body;
    uint32_t size, body_size;           /* bytes */
    uint16_t id_size;
    uint8_t flags;
} vel_record;

VEL_INLINE uint32_t record_size(const uint8_t *r) { return load_u32(r); }
VEL_INLINE uint16_t record_id_size(const uint8_t *r) { return load_u16(r + 4); }
VEL_INLINE uint8_t record_flags(const uint8_t *r) { return r[6]; }
VEL_INLINE int64_t record_stamp(const uint8_t *r) { return load_i64(r + 8); }
/* Requires: the record is not published yet, and has RECORD_CREATED with an earlier time. */
VEL_INLINE void record_set_stamp(uint8_t *r, int64_t stamp) { store_i64(r + 8, stamp); }
VEL_INLINE uint32_t record_header_size(uint8_t flags) {
    /* Each of the three low flags that is set adds one word. */
    return RECORD_HEADER_SIZE + 8 * (uint32_t)((flags & 1) + (flags >> 1 & 1) + (flags >> 2 & 1));
}
VEL_INLINE const uint8_t *record_id(const uint8_t *r) { return r + record_header_size(r[6]); }
VEL_INLINE int64_t record_expiry(const uint8_t *r) {
    return (r[6] & RECORD_EXPIRY) ? load_i64(r + (r[6] & RECORD_CREATED ? 24 : 16)) : 0;
}
VEL_INLINE uint64_t record_version(const uint8_t *r) {
    return (r[6] & RECORD_WIDE_VERSION) ? load_u64(record_id(r) - 8) : r[7];
}
VEL_INLINE bool record_has_id(const uint8_t *r, const uint8_t *id, size_t id_size) {
    return record_id_size(r) == id_size && bytes_equal(record_id(r), id, id_size);
}

/* Fill *out from a trusted record: one whose log checksum matched, or that this process built. */
VEL_INLINE void record_read(const uint8_t *r, vel_record *out) {
    out->size = load_u32(r);
    out->id_size = load_u16(r + 4);
    out->flags = r[6];
    out->modified = load_i64(r + 8);
    const uint8_t *p = r + 16;
    out->created = out->modified;
    if (out->flags & RECORD_CREATED) { out->created = load_i64(p); p += 8; }
    out->expiry = 0;
    if (out->flags & RECORD_EXPIRY) { out->expiry = load_i64(p); p += 8; }
    out->version = r[7];
    if (out->flags & RECORD_WIDE_VERSION) { out->version = load_u64(p); p += 8; }
    out->id = p;
    out->body = p + out->id_size;
    out->body_size = out->size - (uint32_t)(out->body - r);
}

/* The number of bytes that record_write will write. Sets r->size and r->flags; RECORD_TOMBSTONE is
 * the only input flag. `created` is omitted if it equals `modified`. */
VEL_INLINE uint32_t record_measure(vel_record *r) {
    uint8_t flags = r->flags & RECORD_TOMBSTONE;
    if (r->created != r->modified) flags |= RECORD_CREATED;
    if (r->expiry) flags |= RECORD_EXPIRY;
    if (r->version > 255) flags |= RECORD_WIDE_VERSION;
    r->flags = flags;
    r->size = record_header_size(flags) + r->id_size + r->body_size;
    return r->size;
}

/* Write a record. Requires: record_measure was called, and `to` has space for r->size bytes. */
VEL_INLINE void record_write(const vel_record *r, uint8_t *to) {
    uint64_t version = r->flags & RECORD_WIDE_VERSION ? 0 : r->version;
    store_u64(to, r->size | (uint64_t)r->id_size << 32 | (uint64_t)r->flags << 48 | version << 56);
    store_i64(to + 8, r->modified);
    uint8_t *p = to + 16;
    if (r->flags & RECORD_CREATED) { store_i64(p, r->created); p += 8; }
    if (r->flags & RECORD_EXPIRY) { store_i64(p, r->expiry); p += 8; }
    if (r->flags & RECORD_WIDE_VERSION) { store_u64(p, r->version); p += 8; }
    bytes_copy(p, r->id, r->id_size);
    if (r->body_size) memcpy(p + r->id_size, r->body, r->body_size);
}

/* Append a copy of a record and padding to 8 bytes. VEL_OK or VEL_E_NOMEM. */
VEL_INLINE vel_status record_append(vel_buffer *to, const uint8_t *r) {
    size_t size = vel_align8(record_size(r));
    vel_status status = buffer_reserve(to, size);
    if (status) return status;
    memcpy(to->data + to->size, r, record_size(r));
    to->size += size;
    return VEL_OK;
}

/* Validate an untrusted record: sizes, flags, version, the UTF-8 of the id, and that each header
 * field has its canonical encoding. `size` is the number of bytes available; the record may be
 * shorter, since padding follows it in the log. Use body_validate for the body. Returns VEL_OK, or
 * VEL_E_CORRUPT with a static string in *why. */
vel_status record_validate(const uint8_t *r, size_t size, const char **why);

#endif
