/* defines.h: collects the defines that a batch must log before its records: of a collection's new
 * field names, and of each erased name that a record uses (value/name_use.h).
 *
 * The list is a buffer, in which each define follows its define_head.
 *
 * Threads: requires commit_lock, from the first addition until the commit or defines_revert.
 */
#ifndef VEL_DEFINES_H
#define VEL_DEFINES_H

#include "db/collection.h"
#include "value/name_define.h"

typedef struct {
    vel_collection *collection;
    uint32_t size;    /* of the define */
    uint32_t number;  /* names_logged before it, or else the erased name */
    name_use restores;  /* the use of the erased name, or NAME_KEPT for new names */
} define_head;

/* Read the head at *at, and advance *at to the next. Returns its define. */
VEL_INLINE const uint8_t *defines_next(const vel_buffer *defines, size_t *at, define_head *head) {
    const uint8_t *define = defines->data + *at + sizeof *head;
    memcpy(head, defines->data + *at, sizeof *head);
    *at += sizeof *head + head->size;
    return define;
}

/* Add the names up to `extent` that are not logged yet, and count them as logged. Returns VEL_OK or
 * VEL_E_NOMEM, like the next. */
vel_status defines_add_new(vel_buffer *defines, vel_collection *c, uint32_t extent);
/* Keep the names that a body uses, and add those that were erased. */
vel_status defines_add_used(vel_buffer *defines, vel_collection *c, const uint8_t *body,
                            size_t size);
/* Undo the additions, because the batch has failed. */
void defines_revert(const vel_buffer *defines);

#endif
