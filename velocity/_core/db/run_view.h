/* run_view.h: reads one keyspace (keyspaces.h) without commit_lock.
 *
 * A run view holds references to the runs of the keyspace's group, and to the published part of
 * each write buffer that the keyspaces' reader includes. All of these are immutable, and they are
 * taken together under vel_keyspaces.lock, under which a flush also replaces a buffer with its
 * runs. A merge replaces runs with one that has the same sums. Every change therefore counts
 * exactly once.
 *
 * A *complete* run view is the state of the keyspace at an instant during run_view_open. Like the
 * tree or table itself, it may contain part of a batch. Without vel_keyspaces.read, or once runs
 * are lost, a run view is valid only for the ranges that are not resident. Nothing is evicted then.
 *
 * A run view never repairs a run. After any failure the caller takes commit_lock and reads through
 * keyspaces.h, which rebuilds the runs or reports the error.
 *
 * Threads: a run view belongs to one thread, which may be pinned. It reads the disk.
 */
#ifndef VEL_RUN_VIEW_H
#define VEL_RUN_VIEW_H

#include "db/engine.h"

typedef struct {
    uint32_t keyspace;
    bool complete;
    uint32_t run_count, buffer_count;
    vel_run *runs[RUNS_MAX];
    write_buffer_view buffers[IMMUTABLE_MAX + 1];
} vel_run_view;

/* The keys k with from <= k < to. If `to` is NULL, there is no upper bound. */
typedef struct {
    const uint8_t *from, *to;
    uint32_t from_size, to_size;
} vel_range;

/* Take commit_lock if it is free, or is released within a few microseconds, as after a small write.
 * A reader that gets it loads what it reads into memory. Any other reads a run view. */
bool run_view_try_lock(vel_engine *e);

/* Returns VEL_OK, or VEL_BUSY during a rebuild and if a write buffer lacks an entry. *keyspace is
 * read when no rebuild can change it. Call run_view_close even after a failure. */
vel_status run_view_open(vel_run_view *s, vel_engine *e, const uint32_t *keyspace);
void run_view_close(vel_run_view *s);

/* Each of these passes over the write buffers' chunks that have the keyspace. All return VEL_OK or
 * VEL_E_*. */

/* Call `visit` for each key of a range in ascending order, until it returns a status other than
 * VEL_OK, which is then returned. */
typedef vel_status (*run_view_key_visit)(void *context, const uint8_t *key, uint32_t size);
vel_status run_view_visit(const vel_run_view *s, const vel_range *r, run_view_key_visit visit,
                          void *context, vel_error *error);
/* Append the first keys of a range to *keys, each as a u32 size and the bytes, and add their number
 * to *count, until that is `limit`. With `reverse`, append the last ones in descending order. */
vel_status run_view_read(const vel_run_view *s, const vel_range *r, bool reverse, size_t limit,
                         vel_buffer *keys, size_t *count, vel_error *error);
/* Count the keys of a range. */
vel_status run_view_count(const vel_run_view *s, const vel_range *r, uint64_t *count,
                          vel_error *error);

/* Append a key to a list in the format of run_view_read. Returns VEL_OK or VEL_E_NOMEM. */
VEL_INLINE vel_status key_list_add(vel_buffer *keys, const uint8_t *key, uint32_t size) {
    vel_status status = buffer_append(keys, &size, sizeof size);
    return status ? status : buffer_append(keys, key, size);
}

#endif
