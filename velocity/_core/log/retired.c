/* retired.c: see retired.h. */
#include "log/retired.h"

void log_retire(vel_log *log, vel_commit_lock *commit_lock, vel_segment *s) {
    commit_lock_interleave(commit_lock);
    s->next_obsolete = log->retired;
    log->retired = s;
    atomic_set_seq(&log->retired_bytes, log->retired_bytes + s->allocated);
    commit_lock_release(commit_lock);
}

/* Remove the segments without retained records from the list, and return them, oldest first. */
static vel_segment *take_unused(vel_log *log) {
    log_requires_lock(log);
    vel_segment *unused = NULL;
    for (vel_segment **link = &log->retired, *s; (s = *link);) {
        if (atomic_get_seq(&s->retained)) {
            link = &s->next_obsolete;
            continue;
        }
        *link = s->next_obsolete;
        s->next_obsolete = unused;
        unused = s;
        atomic_set_seq(&log->retired_bytes, log->retired_bytes - s->allocated);
    }
    return unused;
}

uint64_t log_free_retired(vel_log *log, vel_commit_lock *commit_lock) {
    uint64_t bytes = 0;
    commit_lock_interleave(commit_lock);
    vel_segment *s = take_unused(log);
    commit_lock_release(commit_lock);
    for (vel_segment *next; s; s = next) {
        next = s->next_obsolete;
        bytes += s->allocated;
        if (log->directory->read_only) segment_free(s);
        else log_segment_drop(log, s);  /* on failure the next open removes the file */
    }
    return bytes;
}

vel_segment *log_segment_to_retain(const vel_log *log, uint64_t address) {
    log_requires_lock(log);
    for (vel_segment *s = log->retired; s; s = s->next_obsolete)
        if (s->first <= address && address < s->end && atomic_get_relaxed(&s->retained)) return s;
    return log_segment(log, address);
}
