/* options.h: how an engine is opened. */
#ifndef VEL_OPTIONS_H
#define VEL_OPTIONS_H

#include "base/base.h"

typedef struct {
    const char *data_dir;     /* NULL: memory only */
    bool existing;            /* VEL_NOT_FOUND where there is no database: none is made */
    bool read_only;           /* no file is written, and no lock kept; requires `existing` */
    /* Hybrid, persistent: memory holds cache_size bytes of records, the disk has all. Without a
     * directory: documents go for good when max_memory is reached (write/cache_mode.h). */
    bool bounded;
    bool sync_writes;
    bool deterministic;    /* writes come from a replicated log, with its times (clock_set_fixed) */
    bool monotonic_stamps;            /* stamps never go back with the clock: others compare them */
    uint64_t cache_size, max_memory;  /* bytes; max_memory 0: none */
    int64_t flush_interval;   /* ns */
} vel_options;

#endif
