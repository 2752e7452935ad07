/* backup.h: writes one state of an engine, concurrently with readers and writers.
 *
 * A full backup reads a snapshot, and so has the state at its beginning.
 *
 * An incremental backup follows the change feed (changes.h), also while it scans live documents.
 * Applying both in the order of the file yields the state after the last change. A full backup
 * starts over in that way if its snapshot cannot last: a collection is dropped before it has been
 * read, or the retained documents approach the memory limit.
 *
 * If the feed reaches back to the base backup, only the changes are written. Otherwise compaction
 * has removed some of them; all documents are then scanned, and those older than the base backup
 * are only listed as unchanged. Both kinds require that the base backup is part of this directory's
 * history (sessions.h). If it is not, a full backup is written.
 *
 * Writers have priority: under write load a backup throttles itself between slices.
 *
 * Threads: a backup belongs to one thread, without the GIL unless stated otherwise.
 */
#ifndef VEL_BACKUP_H
#define VEL_BACKUP_H

#include "backup/backup_out.h"
#include "scan/scan.h"

/* The earlier backup that an incremental one is based on. */
typedef struct {
    uint8_t id[16];
    uint64_t sequence, address;   /* as in its backup_end */
    const uint32_t *collections;  /* their ids, ascending */
    size_t collection_count;
} backup_base;

/* A collection that has documents in the backup. */
typedef struct {
    vel_collection *c;
    uint32_t names;            /* the numbers of field names up to this one are written */
    uint32_t restored;         /* names_restored at that time */
    uint64_t scanned;          /* documents with a higher tag are not visited or marked yet */
    bool is_repeated;          /* the file has documents from an abandoned snapshot */
} backup_source;

typedef struct {
    backup_out out;            /* must be first: write_names casts it to the backup */
    vel_engine *e;
    const backup_base *base;   /* the caller's, or NULL */
    vel_changes changes;
    bool feed_open;            /* `changes` is open */
    bool failed;               /* the engine was already in the failed state, so nothing writes */
    uint64_t last;             /* sequence number of the last batch to include */
    uint64_t before;           /* documents below this log address are unchanged; 0: none */
    uint64_t change_count;     /* the sum of the sources' counts when the last pause began */
    vel_buffer catalog;        /* the collections as of `last`, each after its size and id */
    uint32_t undeclared;       /* a stream has declared the collections with lower ids */
    vel_buffer items;          /* read from `changes` */
    backup_source *sources;    /* referenced; sorted by id */
    size_t source_count, source_capacity;
} vel_backup;

/* Begin a backup. base: NULL for a full one. VEL_OK, VEL_E_*. Call backup_close in any case. */
vel_status backup_open(vel_backup *b, vel_engine *e, const backup_base *base, vel_error *error);
/* Write the backup to a file, pipe or socket. path: for error messages. VEL_NOT_FOUND: the backup
 * fell so far behind the writers that it missed changes. */
vel_status backup_write(vel_backup *b, int fd, const char *path, backup_progress progress,
                        void *context, vel_error *error);
/* Write a full backup as a *stream*, which can be loaded while it arrives: it also declares each
 * collection before its first block, in the order of the ids. With `follows_feed` it opens no
 * snapshot. Returns as backup_write. */
vel_status backup_stream(vel_backup *b, bool follows_feed, backup_sink sink, void *context,
                         vel_error *error);
/* Requires an attached thread state, because it may free collections. */
void backup_close(vel_backup *b);

#endif
