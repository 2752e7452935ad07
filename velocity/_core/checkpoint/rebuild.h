/* rebuild.h: fills the tables from the log alone: where the runs do not help, and for recovery.c.
 *
 * A recovery belongs to the thread that opens the engine, which nobody else can see yet: it takes
 * no locks but those that the functions it calls take. engine_recover frees what it holds.
 */
#ifndef VEL_REBUILD_H
#define VEL_REBUILD_H

#include "db/engine.h"
#include "log/manifest.h"
#include "replay/entries.h"
#include "replay/seen.h"

typedef struct {
    vel_engine *e;
    vel_manifest m;
    vel_entries *scanned;     /* per list position: entries of segments walked in step 2 */
    vel_entries entries;      /* of the sealed segment being walked in step 3 */
    uint64_t *found; size_t found_count, found_capacity;  /* ids of .seg files in the directory */
    vel_buffer defines;       /* payloads met, newest first: u32 collection, u32 size, bytes */
    size_t *define_at; size_t define_count, define_capacity;
    vel_seen seen;            /* ids met; when records are in memory, only deleted ones */
    vel_buffer data;          /* the segment being walked */
    bool nonresident;                /* only what tables lack is wanted (keydir/partition.h) */
    uint64_t durable_seq;     /* the highest that anything read so far gives */
    bool changed;             /* the directory no longer is as the manifest says */
    bool headerless;          /* the segment last opened has no whole header: it never was synced */
    vel_error *error;
} recovery;

/* Take over seeds and counters from the manifest. */
void rebuild_seeds(recovery *r);
/* Take over collections and their names from it. */
vel_status rebuild_catalog(recovery *r);
/* Make room in the tables for the documents that the manifest tells of. Returns how many. */
uint64_t rebuild_presize(recovery *r);
/* Meet the operations of list[position], newest first. Requires: those of newer segments were met,
 * and seen_open. Frees its entries in r->scanned. */
vel_status rebuild_segment(recovery *r, uint32_t position);
/* Note the newest stamp, and the names defined in the segments that step 2 has walked. It replaces
 * rebuild_segment where the runs have everything else. */
vel_status rebuild_defines(recovery *r);
/* Put into the tables those documents that the log changes behind the runs. */
vel_status rebuild_changed(recovery *r);
/* Add the names that were defined since the manifest was written. Requires: all segments met. */
vel_status rebuild_names(recovery *r);

/* Put in what tables lack, because a run is damaged. VEL_OK, VEL_E_*. Requires: commit_lock. */
vel_status rebuild_nonresident(vel_engine *e, vel_error *error);

#endif
