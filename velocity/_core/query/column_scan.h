/* column_scan.h: fills several columns from the documents of a collection in one pass, so that
 * their rows are aligned.
 *
 * The values come from cached columns (column_cache.h) if available, otherwise from the documents
 * in address order. The rows of a scan without a filter end in id order.
 *
 * Threads: a scan belongs to one thread. It runs without the GIL, pinned for a slice at a time,
 * concurrently with writers. A document that exists throughout the scan has exactly one row.
 */
#ifndef VEL_COLUMN_SCAN_H
#define VEL_COLUMN_SCAN_H

#include "base/pressure.h"
#include "db/engine.h"
#include "eval/column.h"
#include "eval/filter.h"
#include "scan/memory_scan.h"

typedef struct {
    vel_columns columns;
    vel_filter *filter;        /* NULL: all documents */
    vel_walk walk;
    memory_marks marks;
    vel_buffer unsure;         /* undecided records, 8-aligned, for Python to evaluate */
    vel_growth growth;
} vel_column_scan;

/* Read the next slice of documents: begin with all fields zero but `columns` and `filter`, and
 * repeat until walk.done. The caller empties `unsure` between calls. Without the GIL. */
vel_status column_scan_next(vel_engine *e, vel_collection *c, vel_column_scan *s, vel_error *error);
/* Add a row for an undecided record that Python has found to match. */
vel_status column_scan_add(vel_collection *c, vel_column_scan *s, const uint8_t *record);
void column_scan_close(vel_column_scan *s);

#endif
