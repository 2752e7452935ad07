/* space_policy.h: the policy for disk space. It decides the next step of compaction, and how much
 * writers are slowed down.
 *
 * The newest segments are retained as change history. Of the others, the emptiest is rewritten
 * while too much of the log is garbage: over a half under load, and over a sixth if the database is
 * idle or short of space. Only then, or once it is old, is data compressed. Rewriting a segment
 * whose live share is u costs u / (1 - u) copies for each byte written, so waiting pays.
 *
 * Thread-safe: a pure function, whose time is linear in the number of segments.
 */
#ifndef VEL_SPACE_POLICY_H
#define VEL_SPACE_POLICY_H

#include "base/base.h"

typedef enum {
    FORM_ACTIVE,
    FORM_LOG,        /* complete, and as it was written. Only these two have change history */
    FORM_STORED,     /* rewritten without compression */
    FORM_COMPRESSED
} space_form;

typedef struct {
    space_form form;
    uint64_t size;                    /* all sizes are uncompressed bytes */
    uint64_t live, dead, tombstones;  /* current puts, other puts, and deletes */
    int64_t newest, cleaned;          /* max_stamp and cleaned_stamp of vel_segment */
    bool unread;                      /* a feed reader has yet to read it */
    bool skipped;                     /* it must stay as it is */
} space_segment;

/* The reasons for a pass that someone waits for. With either, no history is retained. */
enum {
    DEMAND_SPACE = 1,  /* a write has found the disk full */
    DEMAND_ALL = 2     /* reclaim all garbage, and compress everything */
};

typedef struct {
    const space_segment *segments;    /* oldest first */
    uint32_t count;
    uint64_t disk_used, disk_free;    /* by the log; on its file system */
    uint64_t output_size;             /* limits the output of several segments with garbage */
    uint64_t merged_size;             /* and that of others */
    uint64_t history_size;
    int64_t history_age, now;         /* ns */
    bool idle;
    unsigned demand;
} space_state;

typedef enum {
    SPACE_NONE,
    SPACE_ROLL,      /* end the active segment, so that it can be rewritten */
    SPACE_REMOVE,    /* no record of the segments is needed */
    SPACE_REWRITE,   /* replace them with one that has the needed records */
    SPACE_COMPRESS   /* likewise, but only in order to compress them */
} space_action;

typedef struct {
    space_action action;
    uint32_t first, end;  /* the positions of its segments */
    bool compress;
    int64_t clean_until;  /* their tombstones up to this timestamp are not needed */
    uint32_t mergeable;   /* segments that could be merged into their predecessor */
    /* A writer's delay per byte, in percent of the time that compaction takes to reclaim one. */
    uint32_t slowdown;
} space_plan;

space_plan space_decide(const space_state *state);

#endif
