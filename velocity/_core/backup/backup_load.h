/* backup_load.h: reads backups, and takes them into an engine.
 *
 * Threads: a reader belongs to one thread. It reads files: without the GIL.
 */
#ifndef VEL_BACKUP_LOAD_H
#define VEL_BACKUP_LOAD_H

#include "backup/backup_file.h"
#include "db/engine.h"

typedef struct {
    int fd;                   /* the caller's */
    const char *path;         /* for errors */
    uint64_t at, size;        /* of the file */
    uint64_t number;          /* of the next block */
    vel_buffer data;
    backup_header header;
    backup_end end;
} backup_reader;

/* Begin to read: the header, and the block at the end of the file, which says what the file holds.
 * VEL_OK, VEL_E_CORRUPT, VEL_E_IO, VEL_E_NOMEM. Call backup_read_close in any case. */
vel_status backup_read_open(backup_reader *r, int fd, const char *path, vel_error *error);
/* The next block, which stays until the next call. VEL_END
 * after the last one. Records are not checked yet. */
vel_status backup_read_next(backup_reader *r, backup_block *out, vel_error *error);
/* Go to the first block, or to the first of the collections. */
void backup_read_first(backup_reader *r);
void backup_read_catalog(backup_reader *r);
/* Check the records of the block that was read last. names: fields have no higher number. */
vel_status backup_read_check(const backup_reader *r, const backup_block *b, uint32_t names,
                             vel_error *error);
void backup_read_close(backup_reader *r);

/* A collection of the backup, and the one that takes its documents. */
typedef struct {
    uint32_t id;
    vel_collection *to;
    bool has_names;  /* it has its field names already: those in the file are skipped */
} backup_target;

/* Give a collection the field names in the block of BACKUP_NAMES that was read last. */
vel_status backup_load_names(const backup_reader *r, const backup_block *b, vel_collection *c,
                             vel_error *error);

/* Apply the whole file to the engine, in which nobody else writes. Documents of collections that
 * are not among the targets (sorted by id) are left out. Without the GIL. */
vel_status backup_load(backup_reader *r, vel_engine *e, const backup_target *targets, size_t count,
                       backup_progress progress, void *context, vel_error *error);

#endif
