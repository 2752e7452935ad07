/* sort_file.h: makes a sort (eval/sort.h) external. Whenever it exceeds its memory, its records are
 * written to a temporary file as a sorted run. The runs and the rest are merged as they are read.
 *
 * If the file cannot be created or written, the sort continues in memory.
 *
 * Not thread-safe: it belongs to its sort.
 */
#ifndef VEL_SORT_FILE_H
#define VEL_SORT_FILE_H

#include "eval/sort.h"

typedef struct {
    vel_sort *sort;
    bool is_open;
    int fd;
    uint64_t memory;
    vel_buffer ends;          /* uint64_t: the offset at which each run ends */
    struct run_head *heads;   /* owned: a heap of the runs that have records left; NULL: unread */
    size_t head_count;
    uint64_t taken;           /* records that sort_file_next has returned */
} vel_sort_file;

/* Limit an empty sort to about `memory` bytes; UINT64_MAX: no limit. *f must not move. */
void sort_file_open(vel_sort_file *f, vel_sort *sort, uint64_t memory);
/* It does not use the sort. A zeroed file may be closed, too. */
void sort_file_close(vel_sort_file *f);
/* Set *record to the next one in order, which is valid until the next call. Returns VEL_OK; VEL_END
 * after the wanted records; VEL_E_NOMEM or VEL_E_IO. Requires: sort_end was called. */
vel_status sort_file_next(vel_sort_file *f, const uint8_t **record, vel_error *error);

#endif
