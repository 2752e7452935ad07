/* backup_out.h: writes the blocks of a backup to a file, pipe or socket.
 *
 * Threads: a backup_out belongs to one thread, without the GIL.
 */
#ifndef VEL_BACKUP_OUT_H
#define VEL_BACKUP_OUT_H

#include "backup/backup_file.h"

/* Receives the header or one block. Any status other than VEL_OK aborts the backup. */
typedef vel_status (*backup_sink)(void *context, const uint8_t *bytes, size_t size);

typedef struct backup_out {
    backup_sink sink;            /* if it is set, it replaces `fd` and `progress` */
    int fd;                      /* the caller's */
    const char *path;            /* for errors */
    vel_error *error;
    backup_progress progress;
    void *context;               /* of `progress` or `sink` */
    backup_header header;
    backup_end end;              /* running totals */
    uint64_t written;            /* bytes */
    vel_buffer block;            /* being filled; starts with space for its header */
    uint32_t collection, count;  /* of the records in it */
    vel_buffer unchanged;        /* buffered hashes of that collection */
    /* Called before records of a collection are written, or NULL. */
    vel_status (*before)(struct backup_out *o, uint32_t collection);
} backup_out;

/* Write the header. Requires: the members up to `header` are set. */
vel_status backup_out_begin(backup_out *o);
/* Add a record to the current block. */
vel_status backup_out_record(backup_out *o, uint32_t collection, const uint8_t *record);
/* List a document as unchanged since the base backup. */
vel_status backup_out_unchanged(backup_out *o, uint32_t collection, const uint8_t *record);
/* Write the buffered records and hashes. */
vel_status backup_out_records(backup_out *o);
/* Write a block of another kind. Buffered records stay buffered, and follow it in the file. */
vel_status backup_out_block(backup_out *o, backup_kind kind, uint32_t collection,
                            const uint8_t *payload, size_t size);
/* Write a collection, after all records. */
vel_status backup_out_collection(backup_out *o, uint32_t id, const uint8_t *payload, size_t size);
/* Write the trailer. */
vel_status backup_out_end(backup_out *o);
void backup_out_close(backup_out *o);

#endif
