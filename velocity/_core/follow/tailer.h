/* tailer.h: discovers the segments that the owner begins after the one that a read-only follower is
 * reading.
 *
 * It opens them as soon as they appear, so the follower can read them to the end even if compaction
 * removes their files first.
 *
 * Threads: requires the follower's lock.
 */
#ifndef VEL_TAILER_H
#define VEL_TAILER_H

#include "log/file_version.h"
#include "log/log.h"

typedef struct {
    vel_log *log;
    vel_segment **unread;     /* begun and not yet read, oldest first; owned */
    uint32_t count, capacity;
    uint64_t known_id;        /* segments up to this id are in the log, or irrelevant */
    uint64_t old_id;          /* some up to this id may be left over from a compaction */
    int headerless;           /* descriptor of the newest file, if headerless; -1: none */
    uint64_t headerless_id;
    file_version version;     /* of the directory */
} vel_tailer;

/* Start after the last segment of the log. */
void tailer_open(vel_tailer *t, vel_log *log);
void tailer_close(vel_tailer *t);
/* Discover the segments begun since the last poll. Returns VEL_OK or VEL_E_*. */
vel_status tailer_poll(vel_tailer *t, vel_error *error);
/* The i-th unread segment, from 0; NULL if there is none. The tailer owns it until tailer_take. */
VEL_INLINE vel_segment *tailer_at(const vel_tailer *t, uint32_t i) {
    return i < t->count ? t->unread[i] : NULL;
}
vel_segment *tailer_take(vel_tailer *t);
/* The log's durable sequence number, according to the watermarks in the headers of `current` (may
 * be NULL) and the segments after it. Returns VEL_OK or VEL_E_*. */
vel_status tailer_durable(const vel_tailer *t, vel_segment *current, uint64_t *out,
                          vel_error *error);

#endif
