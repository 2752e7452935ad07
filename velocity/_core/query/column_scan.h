/* column_scan.h: fills several columns from the documents of a collection in one walk, so that
 * their rows belong together.
 *
 * The values come from cached columns (column_cache.h) if these are there, otherwise from the
 * documents in the order of their addresses. The order of the rows has no meaning.
 *
 * Threads: a scan belongs to one thread. It runs without the GIL, pinned for a slice at a time,
 * beside any writers. A document that is there from the beginning to the end has one row.
 */
#ifndef VEL_COLUMN_SCAN_H
#define VEL_COLUMN_SCAN_H

#include "db/engine.h"
#include "eval/column.h"
#include "eval/filter.h"
#include "scan/memory_scan.h"

typedef struct {
    vel_columns columns;
    vel_filter *filter;        /* NULL: all documents */
    vel_walk walk;
    memory_marks marks;
    vel_buffer unsure;         /* records, each 8-aligned, on which Python has to decide */
} vel_column_scan;

/* Read the next slice of documents: begin with all fields zero but `columns` and `filter`, and go
 * on until walk.done. The caller empties `unsure` between calls. Without the GIL. */
vel_status column_scan_next(vel_engine *e, vel_collection *c, vel_column_scan *s, vel_error *error);
/* Add a row for a record that matches after all. */
vel_status column_scan_add(vel_collection *c, vel_column_scan *s, const uint8_t *record);
void column_scan_close(vel_column_scan *s);

#endif
