/* backup_load.h: reads backups and loads them into an engine.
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
    uint64_t at, size;        /* read offset and size of the file */
    uint64_t number;          /* of the next block */
    vel_buffer data;
    backup_header header;
    backup_end end;
} backup_reader;

/* Open a reader: reads the header and the trailer, which summarizes the contents. Returns VEL_OK,
 * VEL_E_CORRUPT, VEL_E_IO or VEL_E_NOMEM. Call backup_read_close in any case. */
vel_status backup_read_open(backup_reader *r, int fd, const char *path, vel_error *error);
/* Read the next block, which is valid until the next call. Returns VEL_END after the last one. Does
 * not validate records. */
vel_status backup_read_next(backup_reader *r, backup_block *out, vel_error *error);
/* Seek to the first block, or to the first collection block. */
void backup_read_first(backup_reader *r);
void backup_read_catalog(backup_reader *r);
/* Validate the records of the block that was read last. names: the highest valid name number. */
vel_status backup_read_check(const backup_reader *r, const backup_block *b, uint32_t names,
                             vel_error *error);
void backup_read_close(backup_reader *r);

/* Open a reader for a stream (backup.h), given its header. Returns VEL_OK or VEL_E_CORRUPT. */
vel_status backup_stream_open(backup_reader *r, const char *path, const uint8_t *bytes, size_t size,
                              vel_error *error);
/* Like backup_read_next, given the next block of a stream. The last one sets r->end. */
vel_status backup_stream_next(backup_reader *r, const uint8_t *bytes, size_t size,
                              backup_block *out, vel_error *error);

/* Maps a collection of the backup to the collection that receives its documents. */
typedef struct {
    uint32_t id;
    vel_collection *to;
    bool has_names;  /* its field names are already loaded: those in the file are skipped */
} backup_target;

/* Add the field names of the BACKUP_NAMES block that was read last to a collection. */
vel_status backup_load_names(const backup_reader *r, const backup_block *b, vel_collection *c,
                             vel_error *error);

/* Apply the block that was read last to a collection. Requires as backup_load. */
vel_status backup_load_block(backup_reader *r, vel_engine *e, vel_collection *c,
                             const backup_block *b, vel_error *error);

/* Apply the whole file to an engine that has no other writer. Skips the documents of collections
 * that are not in `targets` (sorted by id). Without the GIL. */
vel_status backup_load(backup_reader *r, vel_engine *e, const backup_target *targets, size_t count,
                       backup_progress progress, void *context, vel_error *error);

#endif
