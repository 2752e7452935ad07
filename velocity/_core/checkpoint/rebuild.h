/* rebuild.h: fills the hash tables from the log alone, when the runs are unusable, and provides the
 * steps of recovery.c.
 *
 * A `recovery` belongs to the thread that opens the engine, which no other thread can access yet,
 * so these functions take no locks themselves. engine_recover frees its contents.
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
    vel_entries *scanned;     /* by list position: entries of the segments scanned in step 2 */
    vel_entries entries;      /* of the sealed segment being scanned in step 3 */
    uint64_t *found; size_t found_count, found_capacity;  /* ids of the .seg files found */
    vel_buffer defines;       /* define payloads, newest first: u32 collection, u32 size, bytes */
    size_t *define_at; size_t define_count, define_capacity;
    vel_seen seen;            /* ids seen; only deleted ones if records are loaded into memory */
    vel_buffer data;          /* the segment being scanned */
    bool nonresident;         /* load only non-resident partitions (keydir/partition.h) */
    uint64_t durable_seq;     /* highest durable sequence number read so far */
    bool changed;             /* the directory no longer matches the manifest */
    bool headerless;          /* the last opened segment has no complete header: never synced */
    vel_error *error;
} recovery;

/* Load the seeds and counters from the manifest. */
void rebuild_seeds(recovery *r);
/* Load the collections and their field names from the manifest. */
vel_status rebuild_catalog(recovery *r);
/* Presize the hash tables for the document counts in the manifest. Returns their total. */
uint64_t rebuild_presize(recovery *r);
/* Process the operations of list[position], newest first, and free its entries in r->scanned.
 * Requires: seen_open; all newer segments were processed. */
vel_status rebuild_segment(recovery *r, uint32_t position);
/* Collect the newest timestamp and the name definitions from the segments scanned in step 2.
 * Replaces rebuild_segment when the runs provide everything else. */
vel_status rebuild_defines(recovery *r);
/* Fault in the documents that the log tail changes. */
vel_status rebuild_changed(recovery *r);
/* Add the names defined since the manifest was written. Requires: all segments were processed. */
vel_status rebuild_names(recovery *r);

/* Load all non-resident documents from the log, because a run is corrupt. Returns VEL_OK or
 * VEL_E_*. Requires: commit_lock. */
vel_status rebuild_nonresident(vel_engine *e, vel_error *error);

#endif
