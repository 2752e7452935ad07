/* checkpoint_check.c: checks that the runs match the trees (debug). See checkpoint.h. */
#include "checkpoint/checkpoint.h"
#include "index/index.h"
#include "write/ids.h"

#ifdef VEL_DEBUG

static vel_status check_tree(merge_iter *c, const vel_btree *t, const char **why) {
    uint8_t key[KEYSPACE_ID_SIZE];
    btree_cursor at;
    vel_error error;
    store_u32(key, __builtin_bswap32(t->keyspace));
    if (t->unloaded_count || merge_iter_seek(c, key, sizeof key, NULL, &error)) return VEL_OK;
    btree_seek(t, &at, NULL, 0, false);
    while (btree_next(&at)) {
        vel_status status = merge_iter_next(c, &error);
        if (status < 0) return VEL_OK;  /* a failing disk, not a mismatch */
        *why = "a key of an index is missing from the sorted runs";
        if (status || c->sum != 1 || memcmp(c->key, key, sizeof key) ||
            bytes_order(c->key + sizeof key, c->size - sizeof key, at.key, at.size))
            return VEL_E_CORRUPT;
    }
    *why = "the sorted runs have keys that are not in the index";
    return !merge_iter_next(c, &error) && !memcmp(c->key, key, sizeof key) ? VEL_E_CORRUPT : VEL_OK;
}

vel_status checkpoint_check(vel_engine *e, const char **why) {
    vel_keyspaces *s = &e->keyspaces;
    merge_iter c;
    if (!keyspaces_most_runs(s) || s->lost || s->write_buffer.count || e->options.read_only)
        return VEL_OK;
    vel_status status = merge_iter_open(&c, &s->runs[RUN_GROUP_TREES], 0, RUNS_MAX);
    for (uint32_t i = 0; !status && i < e->alive_count; i++) {
        const vel_collection *x = e->alive[i];
        if (x->ids_complete && !ids_overflow(e, x)) status = check_tree(&c, &x->ids, why);
        for (uint32_t n = 0; !status && x->indexes && n < x->indexes->count; n++)
            status = check_tree(&c, &x->indexes->at[n]->tree, why);
    }
    merge_iter_close(&c);
    return status;
}

#endif
