/* column_rows.h: fills the rows of cached columns from the documents, and refreshes them. Only
 * column_cache.c and column_rows.c include it.
 *
 * Threads: functions that change something require columns_lock for writing.
 */
#ifndef VEL_COLUMN_ROWS_H
#define VEL_COLUMN_ROWS_H

#include "query/column_cache.h"

#define SPARE_SHARE 16              /* columns have a spare row for every 16 rows */

/* Fill all cached columns from all documents. Returns VEL_OK; VEL_BUSY if concurrent inserts
 * exhausted the spare rows; VEL_NOT_FOUND if no field is cacheable; VEL_E_*. After a failure the
 * rows are invalid. */
vel_status column_rows_fill(vel_engine *e, vel_collection *c);
/* Make the rows those of a view. Returns as column_rows_fill does; VEL_END if too many documents
 * have changed; or VEL_MISMATCH if the view is too old, which leaves the rows valid. */
vel_status column_rows_refresh(vel_engine *e, vel_view *view);

#endif
