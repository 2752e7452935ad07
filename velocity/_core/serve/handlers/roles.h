/* roles.h: the collections that a client may read and write.
 *
 * The core declines a request that the roles do not allow. Python then authorizes it again, and
 * raises the error. A write carries the name that was checked, so it fails after a rename.
 *
 * Thread-safe: a table never changes, and is replaced atomically. It must outlast the server.
 */
#ifndef VEL_ROLES_H
#define VEL_ROLES_H

#include "base/base.h"

typedef enum { ROLE_NONE, ROLE_READ, ROLE_WRITE } vel_role;

typedef struct {
    const char *collection;
    vel_role role;
} collection_role;

typedef struct {
    vel_role everywhere;
    size_t count;
    collection_role *collections;  /* sorted by strcmp */
} role_table;

typedef struct {
    const role_table *table;  /* atomic */
} vel_roles;

VEL_INLINE void roles_replace(vel_roles *roles, const role_table *table) {
    atomic_set_release(&roles->table, table);
}

/* roles: NULL if the client is not restricted. */
VEL_INLINE bool roles_allow(const vel_roles *roles, const char *collection, bool writes) {
    vel_role needed = writes ? ROLE_WRITE : ROLE_READ;
    const role_table *table = roles ? atomic_get_acquire(&roles->table) : NULL;
    if (!table || table->everywhere >= needed) return true;
    for (size_t low = 0, high = table->count; low < high;) {
        size_t middle = (low + high) / 2;
        int order = strcmp(table->collections[middle].collection, collection);
        if (!order) return table->collections[middle].role >= needed;
        if (order < 0) low = middle + 1;
        else high = middle;
    }
    return false;
}

#endif
