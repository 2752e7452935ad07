/* changes.h: the change feed. It gives what was written to a collection, or to all, in the order of
 * sequences.
 *
 * A reader is a place in the log. It takes one window of memory, however far it is behind. It reads
 * by calls on the files and not through the mapping, which disappears when a segment is sealed.
 *
 * The history begins at the *floor*: after this sequence every frame is in the log as it was
 * written. Compaction raises the floor. It is not stored anywhere. The history consists of the log
 * segments whose sequences follow one another up to the newest frame. Compaction leaves alone what
 * readers still have to read, up to CHANGES_HELD_MAX.
 *
 * The memory-only mode has no log. While there is a reader, writers copy their records to a ring
 * (changes_ring.c), which forgets the oldest ones.
 *
 * A reader sees only what was acknowledged and cannot be undone: in sync_writes mode what is on
 * disk, otherwise what is applied.
 *
 * Threads: commit_lock guards the engine's list of readers and the ring. One thread at a time uses
 * a reader, except for changes_wait and changes_stop. Waiting takes watch_lock, which is an
 * innermost lock like wake_lock. Writers take it only when there is a reader.
 */
#ifndef VEL_CHANGES_H
#define VEL_CHANGES_H

#include "base/base.h"
#include "db/collection.h"
#include "value/record.h"

#define CHANGES_HELD_MAX ((uint64_t)256 << 20)  /* bytes of log kept for readers */
#define CHANGES_RING_MAX ((uint64_t)16 << 20)   /* bytes of a ring, a record's header included */
#define CHANGES_WINDOW ((uint64_t)64 << 10)     /* bytes read, and given out, at a time */
#define CHANGES_BATCH 256u                      /* most changes given out at a time */

typedef struct vel_engine vel_engine;

typedef struct vel_changes {
    struct vel_changes *next;     /* commit_lock */
    vel_engine *engine;
    vel_collection *collection;   /* NULL: all */
    uint64_t seq;                 /* all frames up to it are read; atomic */
    uint32_t position;            /* operations of frame seq + 1 that are read */
    uint32_t skip;                /* operations of frame seq + 1 that are not wanted */
    uint64_t segment;             /* id of the one that `at` lies in; 0: to be found */
    uint64_t at;                  /* log: offset of what is read next; ring: its place there */
    uint64_t next_frame;          /* log: its offset, once frame seq + 1 is begun */
    uint32_t left;                /* operations of frame seq + 1 to be read; 0: none was begun */
    uint32_t stopped;             /* atomic */
    vel_buffer window;
} vel_changes;

/* One change in what changes_read gives; its record follows, padded to 8 bytes. */
typedef struct {
    uint64_t seq;
    uint32_t position;            /* in its batch */
    uint32_t size;                /* bytes of the record, without padding */
    uint32_t collection;          /* its id */
    uint32_t deletes;             /* 1: the record is a tombstone; with an expiry: it expired */
} change_item;

/* The records of a memory-only engine, oldest first. Offsets only rise, and count modulo the
 * capacity. A zeroed ring is not kept. */
typedef struct {
    uint8_t *data;
    uint64_t capacity, head, tail;
    uint64_t floor;               /* of the sequences that it holds */
    vel_buffer scratch;
} vel_change_ring;

#define CHANGES_NOW UINT64_MAX

/* Start to read after operation `position` of batch `since` (UINT32_MAX: after all of the batch),
 * or with the next acknowledged change (CHANGES_NOW). c NULL: of all collections. VEL_NOT_FOUND:
 * the log does not have that; *floor and *newest say what it has. VEL_E_MEMORY_LIMIT: no room for a
 * ring. Without the GIL. */
vel_status changes_open(vel_changes *r, vel_engine *e, vel_collection *c, uint64_t since,
                        uint32_t position, uint64_t *floor, uint64_t *newest);
/* Replace *out by the next changes. There are at most CHANGES_BATCH, and only the first may be
 * larger than a window. VEL_OK, with *count 0 when there is nothing new. VEL_NOT_FOUND: compaction
 * or the ring has overtaken the reader. VEL_E_*: *count changes were found before, and do not come
 * again. Without the GIL. */
vel_status changes_read(vel_changes *r, vel_buffer *out, size_t *count, vel_error *error);
/* Go on behind frame seq + 1, which is acknowledged. What is left of it is not read. */
void changes_pass(vel_changes *r);
/* Wait until there may be something to read after frame seq, at most ns. VEL_OK; VEL_BUSY: the time
 * is over; VEL_END: stopped; VEL_E_CLOSED. Any thread, without the GIL. */
vel_status changes_wait(vel_changes *r, uint64_t seq, int64_t ns);
/* End a wait, and every later one. Any thread. */
void changes_stop(vel_changes *r);
/* Requires: no call inside. Without the GIL. */
void changes_close(vel_changes *r);

/* Frames after this sequence are kept for readers, also those of other processes (log/pins.h);
 * UINT64_MAX: none. Requires commit_lock, and a directory. */
uint64_t changes_held(const vel_engine *e);

/* changes_ring.c; all require commit_lock. */
vel_status ring_open(vel_change_ring *r, vel_engine *e);
void ring_close(vel_change_ring *r, vel_engine *e);
/* Keep an operation of frame seq. False: what the frame wrote has no place in the ring. */
bool ring_add(vel_change_ring *r, uint64_t seq, uint32_t position, const vel_collection *c,
              const vel_record *record, bool deletes);
vel_status ring_read(const vel_change_ring *ring, vel_changes *r, vel_buffer *out, size_t *count);

#endif
