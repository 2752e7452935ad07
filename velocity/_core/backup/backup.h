/* backup.h: writes all that an engine holds at one point of its history, beside readers and
 * writers.
 *
 * It goes through the documents as they are at that moment, and keeps reading the change feed
 * (changes.h) meanwhile. Whoever applies both in the order in which they were written has the state
 * after the last change. If the feed reaches back to an earlier backup, only the changes are
 * written. Otherwise compaction has removed some of them. Then a document that is older than that
 * backup is only named, because that backup has it. Both require that the earlier backup is part
 * of this directory's history (sessions.h). If it is not, a full backup is written.
 *
 * Busy writers go first: beside them a backup rests between its slices.
 *
 * Threads: a backup belongs to one thread, without the GIL unless a function says otherwise.
 */
#ifndef VEL_BACKUP_H
#define VEL_BACKUP_H

#include "backup/backup_out.h"
#include "scan/log_order_scan.h"

/* The earlier backup that an incremental one is based on. */
typedef struct {
    uint8_t id[16];
    uint64_t sequence, address;   /* as in its backup_end */
    const uint32_t *collections;  /* their ids, rising; NULL: an older client did not send them */
    size_t collection_count;
} backup_base;

/* A collection that has documents in the backup. */
typedef struct {
    vel_collection *c;
    uint32_t names;            /* how many of them are written */
    uint64_t scanned;            /* documents with a higher tag are still to be visited */
} backup_source;

typedef struct {
    backup_out out;            /* first: backup_out.before finds the backup by it */
    vel_engine *e;
    const backup_base *base;   /* the caller's, or NULL */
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

/* Begin a backup. base: NULL for a full one. VEL_OK, VEL_E_*. Call backup_close in any case. */
vel_status backup_open(vel_backup *b, vel_engine *e, const backup_base *base, vel_error *error);
/* Write it all to a file, pipe or socket. path: for errors. VEL_NOT_FOUND: writers were so much
 * quicker that it has missed changes. */
vel_status backup_write(vel_backup *b, int fd, const char *path, backup_progress progress,
                        void *context, vel_error *error);
/* Requires an attached thread state: collections may go with it. */
void backup_close(vel_backup *b);

#endif
