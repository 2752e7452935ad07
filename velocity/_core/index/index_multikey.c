/* index_multikey.c: tracks which fields of an index contain lists. See index.h.
 *
 * Documents with lists are counted, so that plans for scalar values become valid again when the
 * last such document is deleted.
 */
#include "db/engine.h"
#include "index/index.h"

static void set_fields(vel_index *ix, uint32_t fields) {
    uint64_t known = ix->lists.fields;
    if ((uint32_t)known == fields) return;
    atomic_set_release(&ix->lists.fields, ((known >> 32) + 1) << 32 | fields);
}

void index_multikey_mark(vel_index *ix, uint32_t fields) {
    ix->lists.ever |= fields;
    set_fields(ix, (uint32_t)ix->lists.fields | fields);
}

void index_multikey_add(vel_index *ix, uint32_t fields) {
    ix->lists.documents++;
    index_multikey_mark(ix, fields);
}

void index_multikey_remove(vel_index *ix) {
    if (ix->lists.unsure) return;
    vel_assert(ix->lists.documents);
    if (!--ix->lists.documents) set_fields(ix, 0);
}

void index_multikey_replace(vel_index *ix, index_multikey_state with) {
    ix->lists.documents = with.documents;
    ix->lists.ever = with.ever;
    ix->lists.unsure = with.unsure;
    atomic_set_release(&ix->lists.fields, with.fields);
}

void index_multikey_restore(vel_collection *c) {
    for (uint32_t i = 0; c->indexes && i < c->indexes->count; i++) {
        vel_index *ix = c->indexes->at[i];
        ix->lists.unsure = true;
        index_multikey_mark(ix, ix->lists.ever);
    }
}
