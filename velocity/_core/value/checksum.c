/* checksum.c: see checksum.h. Each part is hashed with the hash of all earlier ones as its seed. */
#include "value/checksum.h"

#include "base/xxh3.h"
#include "value/value_parts.h"

static uint64_t add_value(uint64_t hash, const uint8_t *p, const uint8_t *end,
                          const vel_names *names);

static uint64_t add_head(uint64_t hash, value_kind kind, uint32_t count) {
    uint8_t head[12] = {0};  /* no tag is 0, so this is not the encoding of a value */
    store_u32(head + 4, kind);
    store_u32(head + 8, count);
    return xxh3_64(head, sizeof head, hash);
}

static uint64_t add_fields(uint64_t hash, const uint8_t *body, size_t size,
                           const vel_names *names) {
    vel_fields it;
    vel_field f;
    if (fields_begin(&it, body, size)) return hash;
    hash = add_head(hash, KIND_OBJECT, it.left);
    while (!fields_next(&it, &f)) {
        const uint8_t *name = f.number ? names_bytes(names, f.number, &f.name_size) : f.name;
        hash = add_value(xxh3_64(name, f.name_size, hash), f.value, f.next, names);
    }
    return hash;
}

static uint64_t add_items(uint64_t hash, const uint8_t *p, const uint8_t *end,
                          const vel_names *names) {
    uint32_t count;
    if (!(p = varint_read(p, end, &count))) return hash;
    hash = add_head(hash, KIND_LIST, count);
    for (const uint8_t *next; (next = value_skip(p, end)); p = next)
        hash = add_value(hash, p, next, names);
    return hash;
}

static uint64_t add_value(uint64_t hash, const uint8_t *p, const uint8_t *end,
                          const vel_names *names) {
    value_parts v = parts_read(p);
    if (v.kind == KIND_OBJECT) return add_fields(hash, v.data, v.size, names);
    if (v.kind == KIND_LIST) return add_items(hash, v.data, v.data + v.size, names);
    /* The bits of a computed NaN depend on the CPU. */
    if (v.kind == KIND_FLOAT && v.real != v.real) return add_head(hash, KIND_FLOAT, 0);
    return xxh3_64(p, (size_t)(end - p), hash);
}

uint64_t record_checksum(const vel_record *r, const vel_names *names) {
    uint8_t head[32];
    store_u64(head, r->version);
    store_i64(head + 8, r->created);
    store_i64(head + 16, r->modified);
    store_i64(head + 24, r->expiry);
    uint64_t hash = xxh3_64(r->id, r->id_size, xxh3_64(head, sizeof head, 0));
    return add_fields(hash, r->body, r->body_size, names);
}
