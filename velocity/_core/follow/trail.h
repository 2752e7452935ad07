/* trail.h: finds the segments that the owner of a directory begins after the one that the follower
 * reads.
 *
 * It opens them as soon as it sees them. So the follower can read them to their end, even if
 * compaction removes their files before their turn comes.
 *
 * Threads: requires the follower's lock.
 */
#ifndef VEL_TRAIL_H
#define VEL_TRAIL_H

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
} vel_trail;

/* Begin behind the last segment of the log. */
void trail_open(vel_trail *t, vel_log *log);
void trail_close(vel_trail *t);
/* Find what was begun since. Returns VEL_OK or VEL_E_*. */
vel_status trail_look(vel_trail *t, vel_error *error);
/* A segment that comes later, 0: the next; NULL: it was not begun. Owned by the trail until it is
 * taken. */
VEL_INLINE vel_segment *trail_at(const vel_trail *t, uint32_t i) {
    return i < t->count ? t->ahead[i] : NULL;
}
vel_segment *trail_take(vel_trail *t);
/* The sequence up to which the log is on disk, according to the headers of `current` (may be NULL)
 * and the segments after it. Returns VEL_OK or VEL_E_*. */
vel_status trail_durable(const vel_trail *t, vel_segment *current, uint64_t *out, vel_error *error);

#endif
