/* column_rows.h: reads the rows of cached columns from all documents, and updates them. Only
 * column_cache.c and column_rows.c include it.
 *
 * Threads: functions that change something require columns_lock for writing.
 */
#ifndef VEL_COLUMN_ROWS_H
#define VEL_COLUMN_ROWS_H

#include "query/column_cache.h"

#define SPARE_SHARE 16              /* columns have a spare row for every 16 rows */

/* Read all documents for all columns that are kept. Returns VEL_OK; VEL_BUSY if documents came
 * faster than they were read; VEL_NOT_FOUND if no field can be kept; VEL_E_*. After a failure the
 * rows mean nothing. */
vel_status column_rows_fill(vel_engine *e, vel_collection *c);
/* Read the documents again that were changed since. Returns the same, or VEL_END if these are too
 * many. */
vel_status column_rows_follow(vel_engine *e, vel_collection *c);

#endif
