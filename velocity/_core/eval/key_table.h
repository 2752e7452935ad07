/* key_table.h: a hash table that numbers distinct byte strings, from 0 in order of insertion.
 *
 * Threads: any number of readers, or one writer.
 */
#ifndef VEL_KEY_TABLE_H
#define VEL_KEY_TABLE_H

#include "base/base.h"

typedef struct { size_t at; uint32_t size, hash; } key_entry;

/* A zeroed table is empty. */
typedef struct {
    vel_buffer bytes;     /* the keys */
    key_entry *entries;   /* [count], owned */
    uint32_t *slots;      /* [mask + 1] number + 1, 0: empty; owned; at most half full */
    uint32_t count, mask;
} key_table;

void key_table_free(key_table *t);
/* Memory used, in bytes. */
uint64_t key_table_memory(const key_table *t);
bool key_table_find(const key_table *t, const uint8_t *key, size_t size, uint32_t *number);
/* Find a key or add it. A new key gets the previous count as its number. Requires: size > 0.
 * Returns VEL_OK, VEL_E_NOMEM or VEL_E_TOO_LARGE. */
vel_status key_table_add(key_table *t, const uint8_t *key, size_t size, uint32_t *number);

#endif
