/* keydir.c: see keydir.h. */
#include "keydir/keydir.h"

#include "runs/fixed_keys.h"

static_assert(KEYSPACE_ID_SIZE + KEYDIR_KEY_SIZE == FIXED_KEY_SIZE, "a key is a fixed_key");
static_assert(BLOCK_LOG_POINTER >> FIXED_POINTER_BITS == 0, "a pointer fits in a fixed_key");

static merge_iter *reader_of(const keydir_cursor *m) {
    return keyspaces_reader(&m->e->keyspaces, m->c->keydir);
}

vel_status keydir_next(keydir_cursor *m) {
    engine_requires_lock(m->e);
    const merge_iter *in = reader_of(m);
    vel_status status = keyspaces_next(m->e, m->c->keydir, m->error);
    m->tag = TABLE_TAGS;
    if (status) return status == VEL_END ? VEL_OK : status;
    uint64_t tag = __builtin_bswap32(load_u32(in->key + KEYSPACE_ID_SIZE));
    if (in->size != KEYSPACE_ID_SIZE + KEYDIR_KEY_SIZE || tag >= TABLE_TAGS)
        return vel_fail(m->error, VEL_E_CORRUPT, 0, NULL, 0, "invalid key in an index file");
    m->tag = tag;
    m->pointer = __builtin_bswap64(load_u64(in->key + KEYSPACE_ID_SIZE + 4));
    return VEL_OK;
}

vel_status keydir_skip(keydir_cursor *m, uint64_t tag) {
    engine_requires_lock(m->e);
    uint8_t key[KEYSPACE_ID_SIZE + 4];
    if (m->begun && m->tag >= tag) return VEL_OK;
    store_u64(key, __builtin_bswap64((uint64_t)m->c->keydir << 32 | tag));
    vel_status status = m->begun
        ? merge_iter_skip(reader_of(m), key, sizeof key, m->error)
        : keyspaces_seek(m->e, m->c->keydir, key + KEYSPACE_ID_SIZE, 4, m->error);
    m->begun = true;
    return status ? status : keydir_next(m);
}

vel_status keydir_find(keydir_cursor *m, uint64_t tag) {
    engine_requires_lock(m->e);
    vel_status status = keyspaces_find(m->e, m->c->keydir, (uint32_t)tag, m->error);
    return status ? status : keydir_next(m);
}

vel_status keydir_check(const keydir_cursor *m) {
    engine_requires_lock(m->e);
    if (reader_of(m)->sum == 1 && keydir_pointer_is_valid(m->e, m->pointer)) return VEL_OK;
    return runs_corrupt(m->error);
}

vel_status keydir_list(merge_iter *in, uint32_t keyspace, vel_buffer *out, vel_error *error) {
    uint8_t first[KEYSPACE_ID_SIZE];
    store_u32(first, __builtin_bswap32(keyspace));
    vel_status status = merge_iter_seek(in, first, sizeof first, NULL, error);
    while (!status && !(status = merge_iter_next(in, error)) &&
           !memcmp(in->key, first, sizeof first)) {
        radix_item item = {__builtin_bswap64(load_u64(in->key + sizeof first + 4)),
                           __builtin_bswap32(load_u32(in->key + sizeof first))};
        if ((status = buffer_reserve(out, sizeof item))) break;
        memcpy(out->data + out->size, &item, sizeof item);
        out->size += sizeof item;
    }
    return status == VEL_END ? VEL_OK : status;
}
