/* changes.h: the change feed. It delivers the writes to one collection, or to all, in sequence
 * number order.
 *
 * A feed reader is a position in the write-ahead log. It uses one window of memory, however far it
 * lags. It uses read calls rather than the memory mapping, which is removed when a segment is
 * sealed.
 *
 * The history starts at the *floor*: every frame after this sequence number is in the log as
 * originally written. Compaction raises the floor. The floor is not stored: the history consists of
 * the log segments whose sequence numbers are contiguous up to the newest frame. Compaction
 * preserves the newest frames (log/space_policy.h), and those that readers have yet to read, up to
 * CHANGES_HELD_MAX. An idle reader (watchers.h) needs none.
 *
 * Memory-only mode has no log. While a reader exists, writers copy their records to a ring buffer
 * (changes_ring.c), which overwrites the oldest ones.
 *
 * A reader sees only acknowledged writes that cannot be rolled back: durable writes in sync_writes
 * mode, otherwise applied writes.
 *
 * Threads: commit_lock guards the ring. One thread at a time uses a reader, except for changes_wait
 * and changes_stop. watch_lock, an innermost lock like wake_lock, guards waiting and the engine's
 * list of readers. Adding a reader takes both.
 *
 * Ordering: a commit takes watch_lock only if a reader exists, which it checks under commit_lock. A
 * synced write always takes it: durable_seq advances without commit_lock, so the writer and a new
 * reader could each miss the other's store.
 */
#ifndef VEL_CHANGES_H
#define VEL_CHANGES_H

#include "base/base.h"
#include "db/collection.h"
#include "value/record.h"

#define CHANGES_HELD_MAX ((uint64_t)256 << 20)  /* bytes of log retained for readers */
#define CHANGES_RING_MAX ((uint64_t)16 << 20)   /* ring size in bytes, including record headers */
#define CHANGES_WINDOW ((uint64_t)64 << 10)     /* bytes read and returned at a time */
#define CHANGES_BATCH 256u                      /* maximum changes returned at a time */

typedef struct vel_engine vel_engine;

/* The place that follows frame `seq`. The other fields are those of vel_changes. */
typedef struct { uint64_t seq, segment, at; } change_place;

typedef struct vel_changes {
    struct vel_changes *next;     /* watch_lock */
    vel_engine *engine;
    vel_collection *collection;   /* NULL: all collections */
    vel_collection *subject;      /* frames that do not change it may be skipped; NULL: none */
    uint64_t seq;                 /* atomic: last frame that is completely read */
    uint32_t position;            /* operations of frame seq + 1 already read */
    uint32_t skip;                /* leading operations of frame seq + 1 to skip */
    uint64_t segment;             /* id of the segment that contains `at`; 0: not looked up */
    uint64_t at;                  /* next offset to read, in the segment or the ring */
    uint64_t next_frame;          /* log only: end offset of frame seq + 1, once started */
    uint32_t left;                /* unread operations of frame seq + 1; 0: not started */
    uint32_t stopped;             /* atomic */
    uint32_t weak;                /* atomic: see changes_weaken */
    vel_buffer window;
    /* See watchers.h. Changing these requires watch_lock. */
    bool skips;                   /* it continues at `resume`, and `segment` and `at` are stale */
    change_place resume;          /* its seq is UINT64_MAX while the reader is idle */
    struct vel_changes *next_idle, **idle_link;  /* *idle_link points to this one; NULL: not idle */
} vel_changes;

/* One change in the output of changes_read. Its record follows, padded to 8 bytes. */
typedef struct {
    uint64_t seq;
    uint32_t position;            /* index in its batch */
    uint32_t size;                /* bytes of the record, without padding */
    uint32_t collection;          /* collection id */
    uint32_t deletes;             /* 1: the record is a tombstone, with an expiry if it expired */
} change_item;

/* The recent records of a memory-only engine, oldest first. Offsets only increase and are used
 * modulo the capacity. A zeroed ring is disabled. */
typedef struct {
    uint8_t *data;
    uint64_t capacity, head, tail;
    uint64_t floor;  /* history floor of the ring */
    vel_buffer scratch;
} vel_change_ring;

#define CHANGES_NOW UINT64_MAX

/* Start reading after operation `position` of batch `since` (UINT32_MAX: after the whole batch), or
 * at the next acknowledged change (CHANGES_NOW). If c is NULL, read all collections. `subject` is
 * usually c. Returns VEL_NOT_FOUND if that position is outside the history, whose bounds are *floor
 * and *newest, or VEL_E_MEMORY_LIMIT if the ring does not fit. Call without the GIL. */
vel_status changes_open(vel_changes *r, vel_engine *e, vel_collection *c, vel_collection *subject,
                        uint64_t since, uint32_t position, call_mode mode, uint64_t *floor,
                        uint64_t *newest);
/* Replace *out with the next changes: at most CHANGES_BATCH, of which only the first may be larger
 * than a window. Returns VEL_OK, with *count 0 if there is nothing new; VEL_NOT_FOUND if compaction
 * or the ring has overtaken the reader; or VEL_E_*, in which case the *count changes read before
 * the error are not returned again. Call without the GIL. */
vel_status changes_read(vel_changes *r, vel_buffer *out, size_t *count, vel_error *error);
/* Skip the rest of frame seq + 1, which must be acknowledged. */
void changes_pass(vel_changes *r);
/* Wait at most `ns` for a change of the subject after frame `seq`. Returns VEL_OK if the reader can
 * advance, even if only past other frames; otherwise VEL_BUSY, VEL_END if stopped, or VEL_E_CLOSED.
 * Requires: a subject. Call from any thread, without the GIL. */
vel_status changes_wait(vel_changes *r, uint64_t seq, int64_t ns);
/* Interrupt the current wait and all later ones, and stop retaining log history. Call from any
 * thread. */
void changes_stop(vel_changes *r);
/* Let the history that the reader retains yield to compact() and to history_age. */
VEL_INLINE void changes_weaken(vel_changes *r) { atomic_set_relaxed(&r->weak, 1); }
/* Never waits for a commit, because any thread may drop the last reference to a change stream.
 * Requires: no active call on the reader. Call without the GIL. */
void changes_close(vel_changes *r);
/* Whether a running reader includes this collection. Requires: commit_lock, so that none opens. */
bool changes_are_read(vel_engine *e, const vel_collection *c);
/* Free the ring if it has no reader, as after a close during a commit. Requires commit_lock. */
void changes_trim(vel_engine *e);

/* The sequence number after which frames are retained for readers, including those in other
 * processes (log/pins.h); UINT64_MAX if there are none. Requires commit_lock and a directory. */
uint64_t changes_held(const vel_engine *e, bool with_weak);
/* Like changes_held, including the readers that lag by more than CHANGES_HELD_MAX. */
uint64_t changes_unread(const vel_engine *e, bool with_weak);

/* changes_ring.c; all require commit_lock. */
vel_status ring_open(vel_change_ring *r, vel_engine *e);
void ring_close(vel_change_ring *r, vel_engine *e);
/* Append an operation of frame `seq`. Returns false if the frame does not fit in the ring. */
bool ring_add(vel_change_ring *r, uint64_t seq, uint32_t position, const vel_collection *c,
              const vel_record *record, bool deletes);
vel_status ring_read(const vel_change_ring *ring, vel_changes *r, vel_buffer *out, size_t *count);

#endif
