/* view_ids.h: reads the ids of a snapshot's view in order.
 *
 * Threads: any.
 */
#ifndef VEL_VIEW_IDS_H
#define VEL_VIEW_IDS_H

#include "snapshot/snapshot.h"
#include "write/ids.h"

/* ids_read in a view, which may be NULL. Unless *settled, the view may lack the documents of some
 * ids. Also returns the errors of view_enter. */
vel_status view_ids_read(vel_engine *e, vel_collection *c, vel_view *v, const vel_range *range,
                         bool reverse, size_t limit, bool attached, vel_id *ids, size_t *count,
                         vel_buffer *arena, bool *settled, vel_error *error);

#endif
