/* key_table.h: a hash table that numbers distinct non-empty byte strings, from 0 in order of
 * insertion.
 *
 * Threads: any number of readers, or one writer.
 */
#ifndef VEL_KEY_TABLE_H
#define VEL_KEY_TABLE_H

#include "base/base.h"

/* `words` identify a key of up to 16 bytes. For a longer one they are its hash and its offset. */
typedef struct { uint64_t words[2]; uint32_t size, hash; } key_entry;

/* A zeroed table is empty. */
typedef struct {
    vel_buffer bytes;     /* the longer keys */
    key_entry *entries;   /* [count], owned */
    uint32_t *slots;      /* [mask + 1] number + 1, 0: empty; owned */
    uint32_t count, mask;
} key_table;

void key_table_free(key_table *t);
/* Memory used, in bytes. */
uint64_t key_table_memory(const key_table *t);
bool key_table_find(const key_table *t, const uint8_t *key, size_t size, uint32_t *number);
/* Find a key or add it. A new key gets the previous count as its number.
 * Returns VEL_OK, VEL_E_NOMEM, VEL_E_STOPPED or VEL_E_TOO_LARGE. */
vel_status key_table_add(key_table *t, const uint8_t *key, size_t size, uint32_t *number);

#endif
