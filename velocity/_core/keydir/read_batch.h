/* read_batch.h: reads the cold records of several ids together: with one run view of the keydir,
 * and in log order, so that neighbors share a system call and a decompressed block.
 *
 * Threads: without the GIL, not pinned, and without commit_lock.
 */
#ifndef VEL_READ_BATCH_H
#define VEL_READ_BATCH_H

#include "keydir/read.h"

#define READ_BATCH_KEYS 64u

/* Append the records of at most READ_BATCH_KEYS keys to *arena, and set their `at`, which must be
 * 0. A key without an id stands for its hash. It reads only the table, and blocks. Afterwards,
 * `keys` and *count have only the keys that must be read individually, in order, such as those with
 * a shared tag or a large record. Returns VEL_OK, an error of engine_readable, or VEL_E_*. */
vel_status read_batch(vel_engine *e, vel_collection *c, vel_key **keys, size_t *count,
                      read_options options, vel_buffer *arena, vel_error *error);

#endif
