/* picker.c: see picker.h. */
#include "compaction/picker.h"

#include "compaction/compaction.h"

#define GARBAGE_MIN ((uint64_t)1 << 20)       /* bytes; less never wakes the compactor */
#define GARBAGE_RATIO 4                       /* garbage must exceed 1/4 of the log */
#define MERGES_MAX 32                         /* merge when more segments than this could be merged
                                               * into their predecessor */
#define RECENT_SEGMENTS 8                     /* see is_recent */

static uint64_t dead_puts(const vel_segment *s) { return s->put_bytes - s->live_bytes; }

static uint64_t garbage_of(const vel_segment *s) { return dead_puts(s) + s->tombstone_bytes; }

/* An upper bound on the bytes that a segment adds to an output, excluding frame headers. */
static uint64_t surviving_bytes(const vel_segment *s) { return s->live_bytes + s->tombstone_bytes; }

uint32_t compaction_merges(const vel_log *log) {
    log_requires_lock(log);
    uint64_t most = log_merged_size(log);
    uint32_t merges = 0;
    for (uint32_t i = 1; i < log->count; i++) {
        const vel_segment *a = log->list[i - 1], *b = log->list[i];
        merges += a->sealed && b->sealed && !a->corrupt && !b->corrupt &&
                  surviving_bytes(a) + surviving_bytes(b) <= most;
    }
    return merges;
}

static bool is_excessive(uint64_t garbage, uint64_t used) {
    return garbage > GARBAGE_MIN && garbage > used / GARBAGE_RATIO;
}

/* The garbage of dropped collections that is no reason for a pass, because the pass would discard
 * the change history of the other collections. */
static uint64_t tolerated_garbage(const vel_engine *e) {
    uint64_t dropped = 0;
    for (uint32_t i = 0; i < e->log.count; i++) {
        const vel_segment *s = e->log.list[i];
        if (!s->corrupt) dropped += s->dropped_bytes;
    }
    if (!dropped || dropped > CHANGES_HELD_MAX) return 0;
    return file_system_free(e->directory->fd) < CHANGES_FREE_MIN ? 0 : dropped;
}

static bool may_compact(const vel_engine *e) {
    if (e->options.read_only) return false;
    return !e->compaction_delay || clock_monotonic_ns() >= e->compaction_next;
}

bool compaction_should_merge(vel_engine *e) {
    engine_requires_lock(e);
    return may_compact(e) && compaction_merges(&e->log) > MERGES_MAX;
}

bool compaction_is_worthwhile(vel_engine *e) {
    engine_requires_lock(e);
    uint64_t garbage = 0, used = 0, live = 0;
    if (!may_compact(e)) return false;
    for (uint32_t i = 0; i < e->log.count; i++) {
        const vel_segment *s = e->log.list[i];
        if (!s->corrupt) garbage += garbage_of(s);
        used += s->tail;
        live += s->live_bytes;
    }
    if (live && is_excessive(garbage, used)) garbage -= tolerated_garbage(e);
    return is_excessive(garbage, used) || e->log.obsolete_bytes;
}

/* The last frame that is followed by CHANGES_HELD_MAX of sealed or active segments; 0: none. Later
 * frames stay uncompressed even without a reader, because one may resume there. */
static uint64_t last_old_seq(const vel_log *log) {
    uint64_t bytes = 0;
    for (uint32_t i = log->count; i-- > 1;)
        if ((bytes += log->list[i]->tail) >= CHANGES_HELD_MAX) return log->list[i - 1]->last_seq;
    return 0;
}

static bool is_compressible(const vel_segment *s) {
    return s->sealed && !s->corrupt && !segment_kind_compressed(s->kind);
}

bool compaction_should_compress(vel_engine *e) {
    engine_requires_lock(e);
    if (e->options.read_only || e->compaction_unfinished || atomic_get_relaxed(&e->log.failed))
        return false;
    uint64_t old = last_old_seq(&e->log);
    for (uint32_t i = 0; old && i < e->log.count && e->log.list[i]->last_seq <= old; i++) {
        const vel_segment *s = e->log.list[i];
        if (is_compressible(s))
            return clock_monotonic_ns() >= e->compression_next && s->last_seq <= changes_unread(e);
    }
    return false;
}

void compaction_hold(compaction_picker *c) {
    engine_requires_lock(c->e);
    c->held = compaction_only_compresses(c) ? changes_unread(c->e) : changes_held(c->e);
    uint64_t limit = c->extent == COMPACT_OLD ? last_old_seq(&c->e->log) : UINT64_MAX;
    if (c->held > limit) c->held = limit;
}

bool compaction_older_clean(const vel_engine *e, uint32_t position, int64_t stamp) {
    engine_requires_lock(e);
    for (uint32_t i = 0; i < position; i++) {
        const vel_segment *s = e->log.list[i];
        if (dead_puts(s) && s->cleaned_stamp < stamp) return false;
    }
    return true;
}

bool compaction_should_roll(const compaction_picker *c) {
    engine_requires_lock(c->e);
    const vel_log *log = &c->e->log;
    if (!log->active || log->seq > c->held) return false;
    if (c->extent == COMPACT_ALL) return c->compress || garbage_of(log->active) > 0;
    /* After a failure only if its puts are all dead, or each retry would leave one more file. */
    const vel_segment *s = log->active;
    if (c->e->compaction_delay && (s->live_bytes || s->put_bytes < GARBAGE_MIN)) return false;
    return c->extent == COMPACT_WORTHWHILE && garbage_of(s) * 4 > s->tail;
}

void compaction_pick(compaction_picker *c) {
    engine_requires_lock(c->e);
    const vel_log *log = &c->e->log;
    uint64_t tombstones = 0, used = 0;
    for (uint32_t i = 0; i < log->count; i++) {
        tombstones += log->list[i]->tombstone_bytes;
        used += log->list[i]->tail;
    }
    /* Tombstones can be dropped only once no dead puts precede them, so if there are many, clean
     * every segment. */
    if (c->extent == COMPACT_WORTHWHILE && tombstones > used / 8) c->extent = COMPACT_ALL;
    c->merge = compaction_merges(log) > (c->extent == COMPACT_ALL ? 0 : MERGES_MAX);
}

static bool is_eligible(const compaction_picker *c, const vel_segment *s) {
    if (!s->sealed || s->last_seq > c->held) return false;
    return !s->corrupt || (c->extent == COMPACT_ALL && s->corrupt != c->pass);
}

/* Streams resume in the newest segments after a restart, so only garbage or a full compaction is a
 * reason to discard their history. */
static bool is_recent(const compaction_picker *c, uint32_t position) {
    return position + RECENT_SEGMENTS >= c->e->log.count;
}

bool compaction_is_dead(const compaction_picker *c, uint32_t position) {
    engine_requires_lock(c->e);
    const vel_segment *s = c->e->log.list[position];
    if (!is_eligible(c, s) || s->live_bytes) return false;
    if (c->extent == COMPACT_SMALL && is_recent(c, position)) return false;
    return !s->tombstone_bytes || compaction_older_clean(c->e, position, s->max_stamp);
}

/* Whether the garbage of a segment is worth a rewrite. */
static bool is_worthwhile(const compaction_picker *c, uint32_t position) {
    const vel_segment *s = c->e->log.list[position];
    uint64_t garbage = dead_puts(s);
    if (c->extent == COMPACT_SMALL) return false;
    if (s->tombstone_bytes && compaction_older_clean(c->e, position, s->max_stamp))
        garbage += s->tombstone_bytes;
    return c->extent == COMPACT_ALL ? garbage > 0 : garbage * 10 > s->tail;
}

uint32_t compaction_inputs_end(const compaction_picker *c, uint32_t position) {
    engine_requires_lock(c->e);
    const vel_log *log = &c->e->log;
    uint64_t size = log_segment_size(log), merged = log_merged_size(log), bytes = 0;
    uint32_t end = position;
    bool any = false;
    if (compaction_only_compresses(c))
        return position + (is_compressible(log->list[end]) && log->list[end]->last_seq <= c->held);
    if (size > SEGMENT_SIZE_MAX / 2) size = SEGMENT_SIZE_MAX / 2;
    for (; end < log->count && is_eligible(c, log->list[end]); end++) {
        bool garbage = is_worthwhile(c, end);
        bytes += surviving_bytes(log->list[end]);
        bool merges = c->merge && (c->compress || !is_recent(c, end));
        if (!garbage && !merges) break;
        if (end > position && (c->one_input || bytes > (garbage ? size : merged))) break;
        any |= garbage;
    }
    return any || end > position + 1 ? end : position;  /* one alone has nothing to merge with */
}
