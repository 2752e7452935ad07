/* checkpoint.h: keeps the runs (db/keyspaces.h). It writes them from the journal, joins them and
 * lists them, so that the next opening can use them.
 *
 * The list describes one moment. Everything that was written to the log up to then is on disk, and
 * is in the runs that the list names. A run that was joined to others stays until a list without it
 * is stored.
 *
 * Threads: the keeper (background.h) writes, joins and lists. The thread that opens or closes the
 * engine calls the other functions, while nobody else uses the engine.
 */
#ifndef VEL_CHECKPOINT_H
#define VEL_CHECKPOINT_H

#include "db/engine.h"
#include "log/manifest.h"
#include "replay/tail.h"

#define WRITE_BUFFER_FULL ((uint64_t)4 << 20)  /* bytes that are worth a run */
/* So many reads that opening would make after a kill are worth a run, too. */
#define TAIL_READS_FULL 80000u
#define WRITE_BUFFER_LIMIT (WRITE_BUFFER_FULL / 5 * 8)  /* in the bounded modes a writer makes the
                                                         * run */
/* For a journal that fills, one that is written, sorting, filters, and the pages that are kept. */
#define CHECKPOINT_MEMORY ((uint64_t)36 << 20)

/* Whether the journal is worth a run, and whether the keeper has something to do. Take no lock. */
bool checkpoint_buffer_full(const vel_engine *e);
bool checkpoint_is_due(const vel_engine *e);
/* For tests: the journal is written when it has so many bytes; 0: as usual. This holds for all
 * engines. */
void write_buffer_full_set(uint64_t bytes);
/* The same when very much is noted at once: runs get larger, so that there are not too many.
 * Requires: commit_lock. */
void checkpoint_flush_if_full(vel_engine *e);
/* Wait until RUNS fits the log, five seconds at most. Called after segments were replaced and
 * before the manifest says so. Requires: not commit_lock. */
void checkpoint_await_manifest(vel_engine *e);
/* Called by a writer when the journal has used up its room. Requires: commit_lock. */
void checkpoint_relieve_stall(vel_engine *e);
/* Write the journal to a run. After a failure, which is noted, there are no runs when the database
 * is next opened. Requires: commit_lock. */
void checkpoint_flush(vel_engine *e);
/* Join some of the runs, if that pays and they have at most `pages_max` pages. Returns whether it
 * did. */
bool checkpoint_merge(vel_engine *e, uint64_t pages_max);
/* Do the keeper's work until there is none left: write, join and list runs. In the modes that hold
 * everything in memory also bring in the parts of trees that are only on disk. */
void checkpoint_run(vel_engine *e);

/* The work of shed (keydir/evict.h); evict.c has it. */
void checkpoint_evict(vel_engine *e);

/* --- checkpoint_store.c ----------------------------------------------------------------------- */

/* What is to be listed. */
typedef struct {
    run_manifest l;
    uint64_t seq;             /* up to where the log must be on disk */
    bool deferred;            /* the manifest has other segments yet (log.h) */
    uint32_t count;
    vel_run *runs[RUN_GROUPS * RUNS_MAX];  /* held */
    vel_buffer trees, totals;
} checkpoint_snapshot;
/* Describe the present. VEL_OK, VEL_E_NOMEM; VEL_BUSY: not now. Requires: commit_lock, and the
 * journal was taken under it. The caller calls checkpoint_store, also after a failure. */
vel_status checkpoint_capture(vel_engine *e, checkpoint_snapshot *m);
/* Add a run. */
VEL_INLINE void checkpoint_hold_run(checkpoint_snapshot *m, vel_run *run) {
    run_hold(m->runs[m->count++] = run);
}
/* Store the list. `status` is the result of the steps before: after a failure nothing is stored. */
vel_status checkpoint_store(vel_engine *e, checkpoint_snapshot *m, vel_status status,
                            vel_error *error);
/* Write what the journal still has, and list the runs. */
void checkpoint_close(vel_engine *e);

/* --- checkpoint_open.c, checkpoint_rebuild.c, checkpoint_check.c ------------------------------ */

/* Read the list, and take up the runs if they fit the log. Then no document is in memory, and what
 * the log has behind them is to be applied: see keyspaces.tail. Returns VEL_OK; VEL_NOT_FOUND:
 * there are none that fit; VEL_E_NOMEM. Requires: the log's end is known. */
vel_status checkpoint_open(vel_engine *e);
/* Remove the runs and the list that did not fit. Requires: checkpoint_open returned VEL_NOT_FOUND,
 * and the tables were filled from the log. */
void checkpoint_clear(vel_engine *e);
/* Take up the ordered ids. VEL_OK, VEL_E_NOMEM, VEL_E_MEMORY_LIMIT. Requires: checkpoint_open
 * returned VEL_OK, and the tail was applied. */
vel_status checkpoint_adopt_ids(vel_engine *e, vel_error *error);
/* Call it when all indexes are made. If the runs did not get what the log had behind them, it calls
 * checkpoint_rebuild. VEL_OK, VEL_E_*. Requires: commit_lock. */
vel_status checkpoint_end_tail(vel_engine *e, vel_error *error);

/* Call it when a run is damaged. It builds all trees that are not whole in memory from the
 * documents, and writes all trees anew. Writers wait meanwhile. *error says what is wrong with the
 * run. VEL_OK, VEL_E_*. Requires: commit_lock. */
vel_status checkpoint_rebuild(vel_engine *e, vel_error *error);
/* Read all runs that the next opening would take up. Returns the first problem. *documents gets the
 * place and the tag of each document, as radix_item. */
vel_status checkpoint_verify(const vel_directory *in, const vel_manifest *m, vel_buffer *documents,
                             vel_error *error);

#ifdef VEL_DEBUG
/* Check that the runs hold the same keys as the trees. Requires: the engine is closed. VEL_OK or
 * VEL_E_CORRUPT with *why. */
vel_status checkpoint_check(vel_engine *e, const char **why);
#endif

#endif
