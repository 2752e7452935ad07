/* tailer.h: finds the segments that the owner of a directory begins after the one that the follower
 * reads.
 *
 * It opens them as soon as it sees them. So the follower can read them to their end, even if
 * compaction removes their files before their turn comes.
 *
 * Threads: requires the follower's lock.
 */
#ifndef VEL_TAILER_H
#define VEL_TAILER_H

#include "log/file_version.h"
#include "log/log.h"

typedef struct {
    vel_log *log;
    vel_segment **ahead;      /* begun and not yet read, oldest first; owned */
    uint32_t count, capacity;
    uint64_t known_id;        /* segments up to it are in the log, or of no interest */
    uint64_t old_id;          /* some up to it may be left over from a compaction */
    int headerless;               /* the newest file, while it has no header; -1: none */
    uint64_t headerless_id;
    file_version version;           /* of the directory */
} vel_tailer;

/* Begin behind the last segment of the log. */
void tailer_open(vel_tailer *t, vel_log *log);
void tailer_close(vel_tailer *t);
/* Find what was begun since. Returns VEL_OK or VEL_E_*. */
vel_status tailer_poll(vel_tailer *t, vel_error *error);
/* A segment that comes later, 0: the next; NULL: it was not begun. Owned by the trail until it is
 * taken. */
VEL_INLINE vel_segment *tailer_at(const vel_tailer *t, uint32_t i) {
    return i < t->count ? t->ahead[i] : NULL;
}
vel_segment *tailer_take(vel_tailer *t);
/* The sequence up to which the log is on disk, according to the headers of `current` (may be NULL)
 * and the segments after it. Returns VEL_OK or VEL_E_*. */
vel_status tailer_durable(const vel_tailer *t, vel_segment *current, uint64_t *out,
                          vel_error *error);

#endif
