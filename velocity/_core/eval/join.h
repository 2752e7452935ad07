/* join.h: the hash table of an equality $lookup, with the semantics of equality_join.py.
 *
 * It holds a copy of each foreign document, as an object with "_id" and inline names, so its cells
 * can be mixed with those of any collection.
 *
 * Threads: any number of readers, or one writer.
 */
#ifndef VEL_JOIN_H
#define VEL_JOIN_H

#include "eval/cell.h"
#include "eval/key_table.h"

typedef struct { size_t document; uint32_t previous; } join_match;  /* previous: index + 1 */

typedef struct {
    vel_path path;          /* the foreign field */
    bool exact;             /* compare as $eq does, not by element; set before join_add */
    vel_buffer documents;   /* each as a list of one object */
    key_table keys;
    uint32_t *last;         /* by key: index + 1 of its last match; owned */
    join_match *matches;    /* owned */
    uint32_t last_capacity, match_count, match_capacity;
    vel_buffer scratch;
} vel_join;

/* Returns as path_compile does. Call join_close in each case. */
vel_status join_open(vel_join *j, const uint8_t *dotted, size_t size);
void join_close(vel_join *j);  /* a zeroed join may be closed, too */
/* Remove all documents. Their cells become invalid. */
void join_clear(vel_join *j);
/* The bytes of the documents and their keys. */
uint64_t join_memory(const vel_join *j);

/* Add a foreign document. Returns VEL_OK; VEL_MISMATCH if only Python can join it, as when the path
 * crosses a list; VEL_E_NOMEM, VEL_E_TOO_LARGE, VEL_E_CORRUPT or VEL_E_STOPPED. After a failure the
 * join is incomplete. */
vel_status join_add(vel_join *j, const vel_names *names, const uint8_t *record);

/* Set `found` to the documents that match a local value, as size_t and in the order of their
 * addition. `key` is scratch space. Returns as cell_append_key does. */
vel_status join_find(const vel_join *j, const vel_names *names, vel_cell local, vel_buffer *key,
                     vel_buffer *found);

/* A shortcut for join_find: whether the value is a short string with exactly one match. */
VEL_INLINE bool join_find_only(const vel_join *j, vel_cell local, size_t *document) {
    uint32_t key;
    if (!cell_is_short_string(local) ||
        !key_table_find(&j->keys, local.as.encoded, 1u + *local.as.encoded - TAG_SHORT, &key))
        return false;
    const join_match *match = &j->matches[j->last[key] - 1];
    *document = match->document;
    return !match->previous;
}

#define JOIN_LIST_HEAD 6u  /* bytes of the list around a document */
/* A found document, alone or as a list of one. */
VEL_INLINE vel_cell join_document(const vel_join *j, size_t document) {
    return cell_read(j->documents.data + document + JOIN_LIST_HEAD);
}
VEL_INLINE vel_cell join_list(const vel_join *j, size_t document) {
    return cell_read(j->documents.data + document);
}

#endif
