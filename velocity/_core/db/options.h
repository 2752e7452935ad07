/* options.h: the options for opening an engine. */
#ifndef VEL_OPTIONS_H
#define VEL_OPTIONS_H

#include "base/base.h"

typedef struct {
    const char *data_dir;     /* NULL: memory only */
    bool existing;            /* return VEL_NOT_FOUND instead of creating a database */
    bool read_only;           /* write no file and hold no lock; requires `existing` */
    bool keeps_tables;        /* with read_only: record no changes, and evict no tables or trees */
    /* Hybrid and persistent modes: memory holds cache_size bytes of records and the disk holds all.
     * Without a directory, documents are deleted when max_memory is reached
     * (write/cache_mode.h). */
    bool bounded;
    bool keeps_hot_set;       /* hybrid mode: reload the cache after open (checkpoint/hot_set.h) */
    bool sync_writes;
    bool deterministic;  /* writes and their times come from a replicated log (clock_set_fixed) */
    bool replica;             /* only the thread that applies the log may change it */
    bool soft_limit;          /* max_memory rejects only new writes (write/soft_limit.h) */
    bool monotonic_stamps;    /* timestamps never rewind, because other nodes compare them */
    uint64_t cache_size, max_memory;  /* bytes; max_memory 0: unlimited */
    /* Memory-first mode: the container's limit, to which a bounded engine's cache grows instead of
     * having cache_size (db/cache_growth.h). 0: none. */
    uint64_t container_limit;
    int64_t flush_interval;   /* ns */
    uint64_t history_size;    /* the retention of change history: bytes */
    int64_t history_age;      /* and ns */
} vel_options;

#endif
