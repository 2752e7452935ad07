/* step.h: one step of a walk (scan.h), which lists live documents and corrects them for its view.
 *
 * Threads: a step belongs to the thread that takes it.
 */
#ifndef VEL_STEP_H
#define VEL_STEP_H

#include "scan/scan.h"
#include "snapshot/view_read.h"

typedef struct {
    vel_engine *e;
    vel_collection *c;
    vel_walk *walk;
    logged_visit visit;
    void *context;
    vel_error *error;
    int64_t stamp;         /* live records with a higher timestamp are not in the walk's view */
    vel_buffer slots;      /* uint64_t: the blocks to visit, as slots of the hash table */
    vel_buffer listed;     /* radix_item, as of log_scan_list */
    vel_buffer selected;   /* uint64_t: the addresses to read, or the tags to look up */
    vel_buffer cold;       /* a record that was read from the log */
} walk_step;

void step_free(walk_step *s);
VEL_INLINE uint64_t walk_end(const vel_walk *walk) { return walk->end ? walk->end : TABLE_TAGS; }

/* All of these return VEL_OK, the visitor's status, or an error. */

vel_status step_in_table_order(walk_step *s);
vel_status step_in_log_order(walk_step *s);
/* Visit the documents with one tag. Requires: not pinned. */
vel_status step_visit_tag(walk_step *s, uint64_t tag);

/* view_tags_open for the walk's view. It also sets s->stamp. */
vel_status step_open_tags(walk_step *s, view_tags *t, uint64_t from, uint64_t to);
/* Visit the step's slots, or the versions that replace their records. */
vel_status step_visit_slots(walk_step *s, view_tags *t);
/* Visit the versions that have replaced no live record. */
vel_status step_visit_deleted(walk_step *s, view_tags *t);
/* A logged_visit callback, for a live record that no version replaces. */
vel_status step_visit_live(void *context, const uint8_t *record, uint64_t header);

#endif
