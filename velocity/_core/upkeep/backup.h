/* backup.h: writes all that an engine holds at one point of its history, beside readers and
 * writers.
 *
 * It goes through the documents as they are at that moment, and keeps reading the change feed
 * (changes.h) meanwhile. Whoever applies both in the order in which they were written has the state
 * after the last change. If the feed reaches back to an earlier backup, only the changes are
 * written. Otherwise compaction has removed some of them. Then a document that is older than that
 * backup is only named, because that backup has it.
 *
 * Busy writers go first: beside them a backup rests between its slices.
 *
 * Threads: a backup belongs to one thread, without the GIL unless a function says otherwise.
 */
#ifndef VEL_BACKUP_H
#define VEL_BACKUP_H

#include "db/sweep.h"
#include "upkeep/backup_out.h"

/* A collection that has documents in the backup. */
typedef struct {
    vel_collection *c;
    uint32_t names;            /* how many of them are written */
    uint64_t swept;            /* documents with a higher tag are still to be visited */
} backup_source;

typedef struct {
    backup_out out;            /* first: backup_out.before finds the backup by it */
    vel_engine *e;
    vel_changes changes;
    bool watches;              /* `changes` is open */
    bool failed;               /* the disk did before, and nobody writes any more */
    uint64_t last;             /* the last batch that belongs in it */
    uint64_t before;           /* documents written before this address are kept; 0: none */
    uint64_t followed;         /* changes since the last rest began */
    vel_buffer items;          /* read from `changes` */
    backup_source *sources;    /* held, by rising id */
    size_t source_count, source_capacity;
} vel_backup;

/* Begin a backup. before, end: of the backup to go on from, or NULL. VEL_OK, VEL_E_*. Call
 * backup_close in any case. */
vel_status backup_open(vel_backup *b, vel_engine *e, const backup_header *before,
                       const backup_end *end, vel_error *error);
/* Write it all to a file, pipe or socket. path: for errors. VEL_NOT_FOUND: writers were so much
 * quicker that it has missed changes. */
vel_status backup_write(vel_backup *b, int fd, const char *path, backup_progress progress,
                        void *context, vel_error *error);
/* Requires an attached thread state: collections may go with it. */
void backup_close(vel_backup *b);

#endif
